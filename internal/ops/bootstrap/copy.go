package bootstrap

import (
	"net/netip"
	"net/url"
	"slices"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/etcdcluster/etcdadmin"
)

// whereabouts says where the member runs whose data is on this machine.
type whereabouts int

const (
	here      whereabouts = iota // on this machine, whether it is running or not
	elsewhere                    // it answers from another machine, so this disk is a copy
	nowhere                      // it does not respond, and none of its addresses is on this machine
)

// locate determines where the member m runs. address is its master's address in the configuration,
// or empty if it has none. If the member responds, only the address at which it does counts.
func locate(m etcdadmin.MemberStatus, address string, local func(netip.Addr) bool) whereabouts {
	is := func(host string) bool {
		a, err := netip.ParseAddr(host)
		return err == nil && local(a)
	}
	if m.Reachable {
		if is(hostOf(m.Endpoint)) {
			return here
		}
		return elsewhere
	}
	if is(address) || slices.ContainsFunc(m.PeerURLs, func(u string) bool { return is(hostOf(u)) }) {
		return here
	}
	return nowhere
}

func hostOf(text string) string {
	u, err := url.Parse(text)
	if err != nil {
		return ""
	}
	return u.Hostname()
}

// checkOriginal checks that the member m, whose data is on this machine, also runs here. A machine
// with a copy of a master's disk claims to be that master, and every change made in its name would
// affect the running original. m is the member as the cluster knows it.
func (c *command) checkOriginal(m etcdadmin.MemberStatus) (whereabouts, error) {
	local := c.cfg.local
	if local == nil {
		addresses, err := ownAddresses()
		if err != nil {
			return here, err
		}
		local = func(a netip.Addr) bool { return a.IsLoopback() || slices.Contains(addresses, a.Unmap()) }
	}
	address := ""
	if named, ok := c.cluster.MasterByName(m.Name); ok {
		address = named.Address
	}
	at := locate(m, address, local)
	switch at {
	case elsewhere:
		return at, exitcode.Errorf(exitcode.Refused, "this machine has a copy of the disk of master %s, which runs at %s", m.Name, hostOf(m.Endpoint)).
			WithHint("hactl reset on this machine removes the copy, without any effect on %s; then hactl join makes this machine a separate master", m.Name)
	case nowhere:
		return at, exitcode.Errorf(exitcode.Refused, "this machine has the disk of master %s, but not its address: the disk is a copy, or the address has changed", m.Name).
			WithHint("if the address is new: write it into cluster.yaml on every master, then hactl bootstrap; if the disk is a copy: hactl reset --force on this machine")
	default:
		return here, nil
	}
}
