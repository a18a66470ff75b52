package restart

import (
	"errors"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/status"
)

// Needed says why the cluster cannot do without the master self for a long time, as in maintenance; nil: it
// can. Besides what May asks, others must be able to run every singleton and hold the virtual IP.
func Needed(r *status.Report, self string) error {
	v := Reported(r, self)
	if !v.Quorum {
		return errors.New("etcd has no quorum")
	}
	var why []string
	if err := May(v, Host, Optional); err != nil {
		why = append(why, err.Error())
	}
	if needed(v.Balancers, Optional) {
		why = append(why, "no other load balancer serves")
	}
	for _, s := range r.Singletons {
		if !heldElsewhere(r, s, self) {
			why = append(why, "no other master runs "+s.Name+", or could take it over")
		}
	}
	if r.VIP != nil && !heldElsewhere(r, r.VIP.Singleton, self) {
		why = append(why, "no other master holds the virtual IP, or could take it")
	}
	if len(why) == 0 {
		return nil
	}
	return errors.New(strings.Join(why, "; "))
}

// heldElsewhere reports whether a lease has a working holder other than self, or would get one.
func heldElsewhere(r *status.Report, s status.Singleton, self string) bool {
	switch {
	case s.Paused, s.Extra:
		return true
	case s.Holder == self:
		return slices.ContainsFunc(s.Waiting, func(name string) bool { return name != self })
	}
	// The record names a holder that has died until another one takes over.
	broken := []string{status.CodeSingletonNoHolder, status.CodeSingletonSilent, status.CodeSingletonUnknown, status.CodeVIPNoHolder}
	return s.Holder != "" && !slices.ContainsFunc(r.Reasons, func(x status.Reason) bool { return x.Object == s.Name && slices.Contains(broken, x.Code) })
}
