package local

import (
	"net/netip"
	"net/url"
	"slices"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/etcdcluster/etcdadmin"
)

// Location says where the member runs whose data is on this machine.
type Location int

// Where a member can be.
const (
	Here      Location = iota // on this machine, whether it is running or not
	Elsewhere                 // it answers from another machine, so this disk is a copy
	Nowhere                   // it does not respond, and none of its addresses is on this machine
)

// locate determines where the member m runs. address is its master's address in the configuration,
// or empty if it has none. If the member responds, only the address at which it does counts.
func locate(m etcdadmin.MemberStatus, address string, local func(netip.Addr) bool) Location {
	is := func(host string) bool {
		a, err := netip.ParseAddr(host)
		return err == nil && local(a)
	}
	if m.Reachable {
		if is(HostOf(m.Endpoint)) {
			return Here
		}
		return Elsewhere
	}
	if is(address) || slices.ContainsFunc(m.PeerURLs, func(u string) bool { return is(HostOf(u)) }) {
		return Here
	}
	return Nowhere
}

// HostOf returns the host of a URL; empty: it is none.
func HostOf(text string) string {
	u, err := url.Parse(text)
	if err != nil {
		return ""
	}
	return u.Hostname()
}

// CheckOriginal checks that the member m, whose data is on this machine, also runs here. A machine
// with a copy of a master's disk claims to be that master, and every change made in its name would
// affect the running original. m is the member as the cluster knows it. local reports whether an
// address is this machine's; nil: look at its interfaces.
func CheckOriginal(c *config.Cluster, m etcdadmin.MemberStatus, local func(netip.Addr) bool) (Location, error) {
	if local == nil {
		addresses, err := Addresses()
		if err != nil {
			return Here, err
		}
		local = func(a netip.Addr) bool { return a.IsLoopback() || slices.Contains(addresses, a.Unmap()) }
	}
	named, _ := c.MasterByName(m.Name)
	at := locate(m, named.Address, local)
	switch at {
	case Elsewhere:
		return at, exitcode.Errorf(exitcode.Refused, "this machine has a copy of the disk of master %s, which runs at %s", m.Name, HostOf(m.Endpoint)).
			WithHint("hactl reset on this machine removes the copy, without any effect on %s; then hactl join makes this machine a separate master", m.Name)
	case Nowhere:
		return at, exitcode.Errorf(exitcode.Refused, "this machine has the disk of master %s, but not its address: the disk is a copy, or the address has changed",
			m.Name).
			WithHint("if the address is new: write it into cluster.yaml on every master, then hactl bootstrap; " +
				"if the disk is a copy: hactl reset --wipe-voter on this machine")
	default:
		return Here, nil
	}
}
