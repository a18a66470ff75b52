package config

import (
	"math/rand/v2"
	"net/netip"
	"slices"
	"testing"
)

func withAddons(addons, more string) string {
	return `apiVersion: hactl/v1
kind: Cluster
name: prod
masters: [{name: m1, address: 10.0.0.11}]
workers: [{name: w1, address: 10.0.0.21}]
addons: {` + addons + "}\n" + more
}

func TestAddressesTurnTheLoadBalancerOn(t *testing.T) {
	for addons, on := range map[string]bool{
		"": false,
		"loadBalancer: {addresses: [10.0.0.50-10.0.0.60]}":                                          true,
		"loadBalancer: {enabled: true, addresses: [10.0.0.50, 10.0.1.0/28, 10.0.0.12 - 10.0.0.20]}": true,
		"loadBalancer: {enabled: false, addresses: [10.0.0.50]}":                                    false,
	} {
		c := parsed(t, withAddons(addons, ""))
		if text := written(t, Marshal, c); slices.Contains(c.Addons.Enabled(), AddonLoadBalancer) != on {
			t.Errorf("%s: enabled are %v:\n%s", addons, c.Addons.Enabled(), text)
		}
	}
}

func TestFaultsOfStorageLoadBalancerAndIngress(t *testing.T) {
	addresses := func(list string) string { return "loadBalancer: {addresses: [" + list + "]}" }
	bgp := func(fields string) string { return "loadBalancer: {addresses: [10.0.1.0/28], bgp: {" + fields + "}}" }
	const dual = "kubernetes: {serviceCIDR: '10.96.0.0/16,fd00:96::/112'}"
	for _, c := range []struct{ addons, more, want string }{
		{addresses("10.0.0.5-10.0.0.11"), "", "collides with masters[0].address 10.0.0.11"},
		{addresses("10.0.0.16/28"), "", "collides with workers[0].address"},
		{addresses("10.0.0.50-10.0.0.60"), "frontDoor: {vip: 10.0.0.50}", "collides with frontDoor.vip"},
		{addresses("10.0.0.50-10.0.0.60"), "frontDoor: {host: 10.0.0.60}", "collides with frontDoor.host"},
		{addresses("10.95.0.1-10.97.0.1"), "", "collides with kubernetes.serviceCIDR"},
		{addresses("10.244.255.255"), "", "collides with kubernetes.clusterCIDR"},
		{addresses("10.0.0.50-10.0.0.60, 10.0.0.60"), "", "collides with addons.loadBalancer.addresses[0]"},
		{addresses("10.0.0.50-60"), "", "a range such as"},
		{addresses("10.0.0.50/24"), "", "write 10.0.0.0/24 for all of that, or 10.0.0.50 alone"},
		{addresses("10.0.0.60-10.0.0.50"), "", "ends before it begins"},
		{addresses("'10.0.0.60-fd00::1'"), "", "mixes"},
		{addresses("127.0.0.5"), "", "unicast"},
		{addresses("'fd00::50'"), "", "has no IPv6 range"},
		{"loadBalancer: {enabled: true}", "", "addresses: missing"},
		{addresses("10.0.0.50") + ", ingress: {cloudBalancer: true}", "", "remove one of the two"},
		{"ingress: {proxyProtocolFrom: [10.0.0.1, 10.0.1.0/24, lb.example.com]}", "", "proxyProtocolFrom[2]"},
		{bgp("asn: 64512"), "", "peers: missing"},
		{bgp("peers: [{address: 10.0.0.1, asn: 1}]"), "", "bgp.asn"},
		{bgp("asn: 1, peers: [{address: router, asn: 1}]"), "", "IPv4 address"},
		{bgp("asn: 1, peers: [{address: 10.0.1.1, asn: 1}]"), "", "collides with addons.loadBalancer.bgp.peers[0]"},
		{bgp("asn: 1, peers: [{address: 10.0.0.1, asn: 1}, {address: 10.0.0.1, asn: 2}]"), "", "twice"},
		{"loadBalancer: {addresses: ['fd00::50'], bgp: {asn: 1, peers: [{address: 10.0.0.1, asn: 1}]}}", dual, "only IPv4"},
		{addresses("10.0.0.50"), "agent: {gossipPort: 7472}", "addons.loadBalancer takes this port"},
		{"ingress: {enabled: true}", "frontDoor: {port: 443}\nmastersAsNodes: none", "addons.ingress takes this port"},
		{"storage: {path: volumes}", "", "absolute path"},
		{"storage: {path: /srv/..}", "", "absolute path"},
		{"storage: {path: /var/lib/kubelet/volumes}", "", "may empty"},
	} {
		refused(t, withAddons(c.addons, c.more), c.want)
	}
	// An ingress with an address takes no port.
	parsed(t, withAddons("ingress: {enabled: true}, "+addresses("10.0.0.50"), "frontDoor: {port: 443}"))
}

func TestRangesAgreeWithPrefixes(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	prefix := func() netip.Prefix {
		return netip.PrefixFrom(netip.AddrFrom4([4]byte{10, 0, byte(random.IntN(4)), byte(random.IntN(256))}), 21+random.IntN(12)).Masked()
	}
	for range 2000 {
		p, q := prefix(), prefix()
		r, err := parseRange(p.String())
		if again, _ := parseRange(r.String()); err != nil || again != r || r.overlaps(RangeOf(q)) != p.Overlaps(q) {
			t.Fatalf("%s is read as %s (%v), and compared with %s", p, r, err, q)
		}
	}
}
