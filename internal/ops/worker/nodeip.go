package worker

import (
	"encoding/hex"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/hactl/hactl/internal/base/linux"
)

// ownAddress is one of this machine's.
type ownAddress struct {
	netip.Prefix
	Interface string
	Transient bool // an IPv6 address that is temporary, deprecated or a duplicate
}

// ownAddresses lists this machine's addresses.
func ownAddresses() ([]ownAddress, error) {
	interfaces, err := net.Interfaces()
	if err != nil {
		return nil, err
	}
	table, _ := os.ReadFile("/proc/net/if_inet6") // missing without IPv6
	transient := transients(string(table))
	var all []ownAddress
	for _, i := range interfaces {
		addresses, err := i.Addrs()
		if err != nil {
			return nil, err
		}
		for _, a := range addresses {
			if p, err := netip.ParsePrefix(a.String()); err == nil {
				all = append(all, ownAddress{p, i.Name, slices.Contains(transient, p.Addr())})
			}
		}
	}
	return all, nil
}

// withoutVirtual returns own without the virtual IPs, which the machine may have now, but a node must never have.
func withoutVirtual(own []ownAddress, virtual []netip.Addr) []ownAddress {
	return slices.DeleteFunc(slices.Clone(own), func(a ownAddress) bool { return slices.Contains(virtual, a.Addr()) })
}

// transients reads /proc/net/if_inet6.
func transients(table string) (found []netip.Addr) {
	for line := range strings.Lines(table) {
		f := strings.Fields(line)
		if len(f) != 6 {
			continue
		}
		raw, _ := hex.DecodeString(f[0])
		flags, _ := strconv.ParseUint(f[4], 16, 32)
		if a, ok := netip.AddrFromSlice(raw); ok && flags&(linux.IFA_F_TEMPORARY|linux.IFA_F_DEPRECATED|linux.IFA_F_DADFAILED) != 0 {
			found = append(found, a)
		}
	}
	return found
}

// sourceTowards returns the source address of connections to the first of hosts to which there is a route. It
// sends nothing.
func sourceTowards(hosts []string) (netip.Addr, error) {
	for _, host := range hosts {
		to, err := netip.ParseAddr(host)
		if err != nil {
			continue
		}
		if c, err := net.DialUDP("udp", nil, net.UDPAddrFromAddrPort(netip.AddrPortFrom(to, 1))); err == nil {
			from, err := netip.ParseAddrPort(c.LocalAddr().String())
			_ = c.Close()
			return from.Addr(), err
		}
	}
	return netip.Addr{}, fmt.Errorf("there is no route to %s", strings.Join(hosts, ", "))
}

// parseNodeIPs reads one address, or two of different families with a comma between them.
func parseNodeIPs(text string) (addresses []netip.Addr, err error) {
	for part := range strings.SplitSeq(text, ",") {
		a, err := netip.ParseAddr(strings.TrimSpace(part))
		a = a.Unmap()
		if err != nil || !a.IsGlobalUnicast() || a.Zone() != "" {
			return nil, fmt.Errorf("%q is not an address at which other machines can reach a node", part)
		}
		addresses = append(addresses, a)
	}
	if dualStack := len(addresses) == 2 && addresses[0].Is4() != addresses[1].Is4(); len(addresses) > 1 && !dualStack {
		return nil, fmt.Errorf("%q: want at most one IPv4 and one IPv6 address", text)
	}
	return addresses, nil
}

// chooseNodeIPs returns the node's addresses, one for the family of each of the cluster's ranges, and the
// interface of the first given one. For a family that is not given, it takes a lasting address on that
// interface. Only a dual-stack cluster requires that there is one. By itself a kubelet takes the address of
// the default route, which is often not on the cluster's network.
func chooseNodeIPs(own []ownAddress, given []netip.Addr, ranges []netip.Prefix) (chosen []netip.Addr, iface string, err error) {
	for _, a := range slices.Backward(given) {
		i := slices.IndexFunc(own, func(o ownAddress) bool { return o.Addr() == a })
		if i < 0 {
			return nil, "", fmt.Errorf("%s is not an address of this machine", a)
		}
		iface = own[i].Interface
	}
	for _, r := range ranges {
		is4 := r.Addr().Is4()
		if i := slices.IndexFunc(given, func(a netip.Addr) bool { return a.Is4() == is4 }); i >= 0 {
			chosen = append(chosen, given[i])
		} else if a, ok := stableAddress(own, iface, is4); ok {
			chosen = append(chosen, a)
		} else if len(ranges) > 1 {
			return nil, "", fmt.Errorf("the cluster is dual-stack, but %s, which has %s, has no address of the other family", iface, given[0])
		}
	}
	if len(chosen) == 0 {
		return given, iface, nil
	}
	return chosen, iface, nil
}

// stableAddress returns an interface's address of a family. It prefers one with a subnet, since the others are
// often virtual addresses that move between machines.
func stableAddress(own []ownAddress, iface string, is4 bool) (found netip.Addr, ok bool) {
	for _, a := range own {
		if a.Interface != iface || a.Addr().Is4() != is4 || a.Transient || !a.Addr().IsGlobalUnicast() {
			continue
		}
		if !a.IsSingleIP() {
			return a.Addr(), true
		}
		if !ok {
			found, ok = a.Addr(), true
		}
	}
	return found, ok
}
