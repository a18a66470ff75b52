package builtin

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/config"
)

// The plugins of CoreDNS's image, and those of which it refuses a second in a server block.
var (
	plugins = strings.Fields(`acl any auto autopath azure bind bufsize cache cancel chaos clouddns debug dns64 dnssec dnstap erratic errors etcd
		file forward geoip grpc grpc_server header health hosts https https3 k8s_external kubernetes loadbalance local log loop metadata minimal
		multisocket nomad nsid on pprof prometheus proxyproto quic ready reload rewrite root route53 secondary shed sign template timeouts tls
		trace transfer tsig view whoami`)
	onlyOnce = strings.Fields("cache dnssec errors grpc hosts kubernetes loop nsid pprof prometheus ready shed tsig view")
)

// dns examines the Corefile. If the image is patched, it may have other plugins.
func (f *findings) dns(c *config.Cluster, text string, ownImage bool) {
	d, domain := c.Addons.DNS, c.Kubernetes.ClusterDomain
	served := map[string]bool{}
	for i, server := range parseCorefile(text) {
		path := "addons.dns.servers"
		if text != corefile(domain, d) {
			path = "addons.dns.patches"
		} else if i == 0 {
			path = "addons.dns.plugins"
		}
		name := server.words[0]
		switch {
		case name == "import" || strings.HasPrefix(name, "("): // a snippet
			continue
		case server.block == nil && slices.Contains(plugins, name):
			f.warn(path, "%s is outside a server block, where CoreDNS takes it for a zone: write ZONE { … } around it, or move it to addons.dns.plugins", name)
			continue
		case server.cramped:
			f.fault(path, "CoreDNS would not start: the } that ends %s needs a line of its own", name)
		}
		f.serverBlock(path, server, ownImage)
		if server.has("bind", "view") {
			continue
		}
		for _, key := range server.words {
			zone, port, _ := strings.Cut(strings.TrimPrefix(strings.TrimSuffix(key, ","), "dns://"), ":")
			notPlainDNS := strings.Contains(key, "/") && !strings.HasPrefix(key, "dns://") // another transport, or a network
			if notPlainDNS || cmp.Or(port, "53") != "53" {
				continue
			}
			switch id := strings.ToLower(strings.TrimSuffix(zone, ".")); {
			case served[id]:
				f.fault(path, "CoreDNS would not start: the zone %s has two server blocks; addons.dns.forward and addons.dns.plugins change the one for .", zone)
			case id != "" && inZone(domain, zone) && !server.has("kubernetes", "import"):
				f.warn(path, "the block for %s would also get the cluster's names in %s: write forward %[1]s ADDRESS in addons.dns.plugins instead", zone, domain)
				fallthrough
			default:
				served[id] = true
			}
		}
	}
	if !slices.ContainsFunc(parseCorefile(text), func(server directive) bool { return servesCluster(server, domain) }) {
		f.warn("addons.dns.patches", "no Service would resolve: add the line kubernetes %s in-addr.arpa ip6.arpa to the Corefile", domain)
	}
	if len(d.Forward) > 0 && d.Forward[0] != config.ForwardNone {
		f.forward(c)
	}
}

// servesCluster reports whether a server block may answer for the cluster's domain.
func servesCluster(server directive, domain string) bool {
	return server.words[0] == "import" || server.has("import") || slices.ContainsFunc(server.block, func(d directive) bool {
		hasDomain := len(d.words) == 1 || slices.ContainsFunc(d.words[1:], func(zone string) bool { return inZone(domain, zone) })
		return d.words[0] == "kubernetes" && hasDomain
	})
}

func (f *findings) serverBlock(path string, server directive, ownImage bool) {
	for i, d := range server.block {
		name, earlier := d.words[0], directive{block: server.block[:i]}
		switch {
		case name == "import" || strings.HasPrefix(name, "{"): // a variable
		case !slices.Contains(plugins, name) && ownImage:
			f.warn(path, "CoreDNS has no plugin %q, and only starts if your image adds it", name)
		case !slices.Contains(plugins, name) && d.block != nil && strings.ContainsAny(name, ".:"):
			f.fault(path, "CoreDNS would not start: %q is no plugin; a server block belongs in addons.dns.servers", name)
		case !slices.Contains(plugins, name):
			f.fault(path, "CoreDNS would not start: it has no plugin %q; see https://coredns.io/plugins", name)
		case slices.Contains(onlyOnce, name) && earlier.has(name):
			f.fault(path, "CoreDNS would not start: the block %s has %s twice; to change hactl's own, patch the ConfigMap coredns", server.words[0], name)
		case name == "forward" && len(d.words) < 3:
			f.fault(path, "CoreDNS would not start: write forward ZONE ADDRESS, with . for all names")
		case name == "forward" && slices.ContainsFunc(earlier.block, func(e directive) bool { return e.forwards(d.words[1]) }):
			f.warn(path, "forward %s has no effect, because an earlier forward takes its names: put it first", d.words[1])
		case name == "hosts" && len(d.words) < 3 && !d.has("fallthrough") && server.has("kubernetes"):
			f.fault(path, "hosts would answer for all names, so that no Service resolves: add the line fallthrough to its block")
		case name == "health" && earlier.has(name) && len(d.words) > 1 && d.words[1] != ":8080":
			f.warn(path, "health %s moves the port that the liveness probe asks, 8080: patch the probe too", d.words[1])
		}
	}
}

func (f *findings) forward(c *config.Cluster) {
	reachable := func(server string) bool {
		address, err := netip.ParseAddr(server)
		if withPort, _ := netip.ParseAddrPort(server); err != nil {
			address = withPort.Addr()
		}
		return slices.ContainsFunc(c.Kubernetes.PodRanges(), func(r netip.Prefix) bool { return r.Addr().Is4() == address.Unmap().Is4() })
	}
	switch d := c.Addons.DNS; {
	case slices.ContainsFunc(parseCorefile(d.Plugins), forwardsAll):
		f.warn("addons.dns.forward", "has no effect, because addons.dns.plugins has a forward for all names: remove one of the two")
	case !slices.ContainsFunc(d.Forward, reachable):
		f.warn("addons.dns.forward", "pods have no address of this IP family, so CoreDNS reaches none of these servers")
	}
}
