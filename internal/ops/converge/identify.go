package converge

import (
	"net/netip"
	"slices"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/ondisk"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/ops/local"
)

// Identify reads the configuration and determines which master this machine is.
func (m *Master) Identify() error {
	var err error
	if m.Cluster, err = local.LoadConfig(m.File, m.Layout); err != nil {
		return err
	}
	if m.Cluster.Discovery != nil {
		return exitcode.Errorf(exitcode.Usage, "the configuration names no masters, and a restore needs all of them").
			WithHint("use masters: instead of discovery: in %s", m.File)
	}
	if err := m.CheckCount(); err != nil {
		return err
	}
	if m.Self, err = local.WhoAmI(m.Cluster, m.Name); err != nil {
		return m.whyUnlisted(err)
	}
	return nil
}

// CheckCount refuses an even number of masters, unless the user insists.
func (m *Master) CheckCount() error {
	if err := m.Cluster.CheckMasterCount(); err != nil && !m.AllowEven {
		return exitcode.Errorf(exitcode.Refused, "%w", err).WithHint("use an odd number of masters, or --allow-even")
	}
	return nil
}

// CheckAddress refuses a machine that does not have its master's address.
func (m *Master) CheckAddress() error {
	if _, whole := m.Host.(machineHost); !whole || m.Offline {
		return nil
	}
	self, err := netip.ParseAddr(m.Self.Address)
	if err != nil {
		return err
	}
	addresses, err := local.Addresses()
	if err != nil || slices.Contains(addresses, self) {
		return err
	}
	return exitcode.Errorf(exitcode.Usage, "this machine does not have the address %s of master %s", m.Self.Address, m.Self.Name).
		WithHint("compare ip address with cluster.yaml, and correct the address there or --name; "+
			"if the disk was copied from %s: give this machine its own name and address there, then hactl reset", m.Self.Name)
}

// whyUnlisted explains err, which says that this machine is none of the masters, if they were
// discovered.
func (m *Master) whyUnlisted(err error) error {
	file := config.DiscoveredFile(m.Layout)
	if !ondisk.Exists(file) {
		return err
	}
	return exitcode.Errorf(exitcode.Refused, "discovery is over, and this machine is not one of the masters: %s", local.InWords(m.Cluster.Masters)).
		WithHint("hactl join --worker makes it a worker; for a master, list all of them in cluster.yaml on every machine, starting from %s", file)
}
