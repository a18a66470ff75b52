package bootstrap

import (
	"context"
	"slices"

	"github.com/hactl/hactl/internal/master"
)

// egressUnits are the API server's proxy, in the order of starting.
var egressUnits = []string{master.Egress + ".socket", master.Egress + ".service"}

// lacksEgress reports whether the configuration has a proxy that is not installed, or has yet to start.
func (r *run) lacksEgress() (bool, error) {
	if !r.cluster.Tunnels() {
		return false, nil
	}
	have, err := r.cfg.Host.Rendered()
	return slices.ContainsFunc(egressUnits, func(name string) bool {
		return !slices.Contains(have, name) || slices.Contains(r.journal.Restart, name)
	}), err
}

// dropEgress removes the API server's proxy if the configuration no longer has one. The API server
// must have been restarted without it.
func (r *run) dropEgress(ctx context.Context) error {
	if r.cluster.Tunnels() || !slices.Contains(r.order, apiServerUnit) {
		return nil
	}
	have, err := r.cfg.Host.Rendered()
	names := slices.DeleteFunc(slices.Clone(egressUnits), func(name string) bool { return !slices.Contains(have, name) })
	if err != nil || len(names) == 0 {
		return err
	}
	if err := r.stop(ctx, names...); err != nil {
		return err
	}
	return r.cfg.Host.Remove(ctx, names...)
}
