package converge

import (
	"context"
	"maps"
	"slices"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/etcdcluster/additions/backstop"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/units/systemd"
)

var apiServerUnit, etcdUnit = systemd.FileName(master.APIServer), systemd.FileName(master.Etcd)

// renderAPIServer updates the API server's unit file, and records that the units must be restarted.
// The new flags need an etcd member of this release. If the member was not restarted since hactl was
// upgraded, the member comes first. The flags also need the egress proxy, which cluster.yaml may have gained since
// the last hactl bootstrap.
func (m *Master) renderAPIServer(ctx context.Context, units []string) error {
	if address := m.Cluster.EtcdLocalAddress(m.Self); backstop.Free(address) != nil {
		return exitcode.Errorf(exitcode.Refused, "another process listens on %s, where the API server connects to etcd", address).
			WithHint("find it with `ss -ltnp`, and end it; then run the same command again")
	}
	all, _, err := m.unitFiles(ctx)
	if err != nil {
		return err
	}
	outdated, err := m.Host.Outdated(map[string][]byte{etcdUnit: all[etcdUnit]})
	if err != nil {
		return err
	}
	want := map[string][]byte{apiServerUnit: all[apiServerUnit]}
	newProxy, err := m.lacksEgress()
	if err != nil {
		return err
	}
	if newProxy {
		for _, name := range egressUnits {
			want[name] = all[name]
		}
		units = slices.Concat(egressUnits, units)
	}
	if len(outdated) > 0 || slices.Contains(m.Journal.Restart, etcdUnit) {
		want[etcdUnit] = all[etcdUnit]
		units = append([]string{etcdUnit}, slices.DeleteFunc(slices.Clone(units), func(u string) bool { return u == etcdUnit })...)
	}
	if err := m.restartLater(units); err != nil {
		return err
	}
	if err := m.Host.Install(ctx, want); err != nil || !newProxy {
		return err
	}
	return m.Host.Enable(ctx, egressUnits...)
}

// render updates the files of units, and records that they must be restarted.
func (m *Master) render(ctx context.Context, units []string) error {
	all, _, err := m.unitFiles(ctx)
	if err != nil {
		return err
	}
	maps.DeleteFunc(all, func(name string, _ []byte) bool { return !slices.Contains(units, name) })
	if err := m.restartLater(units); err != nil {
		return err
	}
	return m.Host.Install(ctx, all)
}

// restartLater records that the units must be restarted.
func (m *Master) restartLater(units []string) error {
	m.order = units
	for _, u := range units {
		if err := m.Journal.MustRestart(u, false); err != nil {
			return err
		}
	}
	return nil
}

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
