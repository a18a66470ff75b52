package converge

import (
	"context"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/master"
)

// This file removes the units that the configuration no longer has.

// dropVIP removes the unit of a virtual IP that the configuration no longer has, before the balancer stops
// listening there.
func (m *Master) dropVIP(ctx context.Context) error {
	if m.Cluster.FrontDoor.VIP != "" || !slices.Contains(m.order, Socket) {
		return nil
	}
	have, err := m.Host.Rendered()
	if err != nil || !slices.Contains(have, vipUnit) {
		return err
	}
	m.Say("this master no longer takes the virtual IP")
	return m.drop(ctx, vipUnit)
}

// dropSingletons removes the units of singletons that the configuration no longer has. Kubernetes' own singletons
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
		if err := m.drop(ctx, unit); err != nil {
			return err
		}
	}
	return nil
}

// dropEgress removes the API server's proxy if the configuration no longer has a proxy. The API server
// must already have been restarted with flags that do not name the proxy.
func (m *Master) dropEgress(ctx context.Context) error {
	if m.Cluster.Tunnels() || !slices.Contains(m.order, apiServerUnit) {
		return nil
	}
	have, err := m.Host.Rendered()
	names := slices.DeleteFunc(slices.Clone(egressUnits), func(name string) bool { return !slices.Contains(have, name) })
	if err != nil || len(names) == 0 {
		return err
	}
	return m.drop(ctx, names...)
}

// drop stops units, and removes their files.
func (m *Master) drop(ctx context.Context, names ...string) error {
	if err := m.Stop(ctx, names...); err != nil {
		return err
	}
	return m.Host.Remove(ctx, names...)
}
