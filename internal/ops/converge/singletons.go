package converge

import (
	"context"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/master"
)

// dropSingletons removes the units of singletons that the configuration no longer has. Kubernetes' own
// stay: a list that omits them is usually a mistake, of which preflight warns.
func (m *Master) dropSingletons(ctx context.Context) error {
	if !slices.Contains(m.order, Socket) { // only some units were rendered
		return nil
	}
	have, err := m.Host.Rendered()
	if err != nil {
		return err
	}
	for _, unit := range have {
		name, singleton := strings.CutPrefix(strings.TrimSuffix(unit, ".service"), master.Podmaster)
		if !singleton || slices.Contains(m.order, unit) || name == config.KubeScheduler || name == config.KubeControllerManager {
			continue
		}
		m.Say("removing %s, which is no longer in the configuration", unit)
		if err := m.Stop(ctx, unit); err != nil {
			return err
		}
		if err := m.Host.Remove(ctx, unit); err != nil {
			return err
		}
	}
	return nil
}
