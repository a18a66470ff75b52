package bootstrap

import (
	"context"
	"slices"

	"github.com/hactl/hactl/internal/master"
)

// dropEgress removes the API server's proxy if the configuration no longer has one. The API server
// must have been restarted without it.
func (r *run) dropEgress(ctx context.Context) error {
	if r.cluster.Tunnels() || !slices.Contains(r.order, apiServerUnit) {
		return nil
	}
	names := []string{master.Egress + ".socket", master.Egress + ".service"}
	have, err := r.cfg.Host.Rendered()
	names = slices.DeleteFunc(names, func(name string) bool { return !slices.Contains(have, name) })
	if err != nil || len(names) == 0 {
		return err
	}
	if err := r.stop(ctx, names...); err != nil {
		return err
	}
	return r.cfg.Host.Remove(ctx, names...)
}
