package converge

import (
	"context"
	"slices"

	"github.com/hactl/hactl/internal/master"
)

// egressUnits are the API server's proxy, in the order of starting.
var egressUnits = []string{master.Egress + ".socket", master.Egress + ".service"}

// lacksEgress reports whether the configuration has a proxy that is not installed, or has yet to start.
func (m *Master) lacksEgress() (bool, error) {
	if !m.Cluster.Tunnels() {
		return false, nil
	}
	have, err := m.Host.Rendered()
	return slices.ContainsFunc(egressUnits, func(name string) bool {
		return !slices.Contains(have, name) || slices.Contains(m.Journal.Restart, name)
	}), err
}

// dropEgress removes the API server's proxy if the configuration no longer has one. The API server
// must have been restarted without it.
func (m *Master) dropEgress(ctx context.Context) error {
	if m.Cluster.Tunnels() || !slices.Contains(m.order, apiServerUnit) {
		return nil
	}
	have, err := m.Host.Rendered()
	names := slices.DeleteFunc(slices.Clone(egressUnits), func(name string) bool { return !slices.Contains(have, name) })
	if err != nil || len(names) == 0 {
		return err
	}
	if err := m.Stop(ctx, names...); err != nil {
		return err
	}
	return m.Host.Remove(ctx, names...)
}
