package kubetasks

import (
	"context"
	"time"

	"github.com/hactl/hactl/internal/agent/supervise"
	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/internal/kube/joining"
)

// admit decides on the certificates of machines that have a token for one node, until ctx ends. Every master does
// that; none leads.
func (n Nodes) admit(ctx context.Context) error {
	return supervise.Every(ctx, time.Second, asAdmin(n.Layout, func(ctx context.Context, api *apiclient.Client) error {
		return joining.Admit(ctx, api, nodesEvery, func(request string, denial error) {
			if denial != nil {
				n.Logger.Warn("denied a joining node's certificate", "request", request, "reason", denial)
			} else {
				n.Logger.Info("approved a joining node's certificate", "request", request)
			}
		})
	}), func(why string) { n.Logger.Warn("cannot approve joining nodes' certificates", "err", why) })
}
