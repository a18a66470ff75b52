package preflight

import (
	"encoding/binary"
	"encoding/hex"
	"net/netip"
	"slices"

	"github.com/hactl/hactl/internal/config"
)

// lookGateways returns the next hops of this machine's routes.
func lookGateways(root files) (all []netip.Addr) {
	for file, column := range map[string]int{"/proc/net/route": 2, "/proc/net/ipv6_route": 4} {
		for _, row := range root.rows(file) {
			raw, _ := hex.DecodeString(row[min(column, len(row)-1)]) // the heading is no address
			if len(raw) == 4 {
				binary.NativeEndian.PutUint32(raw, binary.BigEndian.Uint32(raw))
			}
			if a, _ := netip.AddrFromSlice(raw); a.IsGlobalUnicast() {
				all = append(all, a)
			}
		}
	}
	slices.SortFunc(all, netip.Addr.Compare)
	return slices.Compact(all)
}

// judgePool compares the addresses for Services with this machine's networks, in which ARP announces them.
func judgePool(f *Facts, v *verdict) {
	const field = "addons.loadBalancer.addresses"
	balancer := f.Cluster.Addons.LoadBalancer
	if !balancer.On() || len(balancer.BGP.Peers) > 0 {
		return
	}
	networkOf := func(address string) int {
		a, _ := netip.ParseAddr(address)
		return slices.IndexFunc(f.Networks, func(p netip.Prefix) bool { return p.Contains(a) })
	}
	own, level := networkOf(f.Master.Address), f.unlessMember()
	if f.Restoring {
		level = Warning
	}
	for _, pool := range balancer.Ranges() {
		if i := slices.IndexFunc(f.Gateways, pool.Contains); i >= 0 {
			v.Add(level, "leave that address out", "%s: %s has the gateway %s; a Service with that address would cut the network off", field, pool, f.Gateways[i])
		}
		if onLink := networkOf(pool.First.String()) >= 0 && networkOf(pool.Last.String()) >= 0; own >= 0 && !onLink {
			v.Add(Warning, "unless other nodes are in that network, or a router leads there: "+
				"choose free addresses in the nodes' network, or set addons.loadBalancer.bgp",
				"%s: %s is not within a network of this machine, such as %s, so clients would not find it", field, pool, f.Networks[own].Masked())
		}
		for _, network := range f.Networks {
			ends := config.RangeOf(network)
			for _, a := range []netip.Addr{ends.First, ends.Last} {
				if a.Is4() && network.Bits() < 31 && pool.Contains(a) && a.As4()[3] != 0 && a.As4()[3] != 255 { // the add-on skips .0 and .255
					v.Add(Warning, "leave that address out", "%s: %s has %s, the network or broadcast address of %s", field, pool, a, network.Masked())
				}
			}
		}
	}
}
