package worker

import (
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/status"
)

// ReachesAPI reports whether an API server has answered the worker, if only to say that its node is not ready.
func (s *Status) ReachesAPI() bool {
	return s.Node != "" && !slices.ContainsFunc(s.Reasons, func(r status.Reason) bool {
		return r.Code == status.CodeFrontDoor || r.Code == codeLeft || strings.HasPrefix(r.Text, errNotNode.Error())
	})
}
