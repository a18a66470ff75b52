package preflight

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/config"
)

// Self determines which configured master this machine is: the one called wanted or, if that is
// empty, the one with one of the addresses or, if there is not exactly one, the one with the
// host's name. Its error says what to specify.
func Self(c *config.Cluster, wanted, hostname string, addresses []netip.Addr) (config.Master, error) {
	if wanted != "" {
		if m, ok := c.MasterByName(wanted); ok {
			return m, nil
		}
		return config.Master{}, fmt.Errorf("the configuration has no master %q, only %s", wanted, mastersInWords(c))
	}
	var here []config.Master
	for _, m := range c.Masters {
		if isLocal(m.Address, addresses) {
			here = append(here, m)
		}
	}
	if len(here) == 1 {
		return here[0], nil
	}
	short, _, _ := strings.Cut(hostname, ".")
	for _, name := range []string{hostname, short} {
		if m, ok := c.MasterByName(strings.ToLower(name)); ok {
			return m, nil
		}
	}
	if len(here) > 1 {
		return config.Master{}, fmt.Errorf("this machine has the addresses of %d masters, and its name %s is none of theirs", len(here), hostname)
	}
	return config.Master{}, fmt.Errorf("this machine, %s with %s, has neither the name nor an address of a master: %s",
		hostname, addressesInWords(addresses), mastersInWords(c))
}

// isLocal reports whether an address is on this machine. That is true for every loopback address,
// although interfaces list only one.
func isLocal(address string, addresses []netip.Addr) bool {
	a, err := netip.ParseAddr(address)
	if err != nil {
		return false
	}
	a = a.Unmap().WithZone("")
	return a.IsLoopback() || slices.ContainsFunc(addresses, func(have netip.Addr) bool { return have.Unmap().WithZone("") == a })
}

// carrierNAT is the range of RFC 6598, which some clouds use like a private one.
var carrierNAT = netip.MustParsePrefix("100.64.0.0/10")

// translated returns the fix for a public address that is not on this machine, if that has a private one:
// clouds translate between them. Otherwise it returns nothing.
func translated(address string, own []netip.Addr) string {
	private := func(a netip.Addr) bool { return a.IsPrivate() || carrierNAT.Contains(a) }
	public, err := netip.ParseAddr(address)
	if err != nil || private(public) {
		return ""
	}
	for _, a := range own {
		if private(a) && a.Is4() == public.Is4() {
			return fmt.Sprintf("give the machine its private address in cluster.yaml, and keep the public one for ssh: address: %s, ssh: {host: %s}", a, public)
		}
	}
	return ""
}

func mastersInWords(c *config.Cluster) string {
	words := make([]string, 0, len(c.Masters))
	for _, m := range c.Masters {
		words = append(words, fmt.Sprintf("%s (%s)", m.Name, m.Address))
	}
	return cmp.Or(strings.Join(words, ", "), "none")
}

// addressesInWords lists the addresses that others can reach, without loopback and link-local
// ones.
func addressesInWords(addresses []netip.Addr) string {
	var words []string
	for _, a := range addresses {
		if !a.IsLoopback() && !a.IsLinkLocalUnicast() {
			words = append(words, a.String())
		}
	}
	return cmp.Or(strings.Join(words, ", "), "no address")
}
