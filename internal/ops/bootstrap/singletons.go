package bootstrap

import (
	"context"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/master"
)

// dropSingletons removes the units of singletons that the configuration no longer has. Kubernetes' own
// stay: a list that omits them is usually a mistake, of which preflight warns.
func (r *run) dropSingletons(ctx context.Context) error {
	if !slices.Contains(r.order, Socket) { // only some units were rendered
		return nil
	}
	have, err := r.cfg.Host.Rendered()
	if err != nil {
		return err
	}
	for _, unit := range have {
		name, singleton := strings.CutPrefix(strings.TrimSuffix(unit, ".service"), master.Podmaster)
		if !singleton || slices.Contains(r.order, unit) || name == config.KubeScheduler || name == config.KubeControllerManager {
			continue
		}
		r.Say("removing %s, which is no longer in the configuration", unit)
		if err := r.stop(ctx, unit); err != nil {
			return err
		}
		if err := r.cfg.Host.Remove(ctx, unit); err != nil {
			return err
		}
	}
	return nil
}
