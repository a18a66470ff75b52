package preflight

import (
	"net/netip"
	"slices"
	"strings"
)

// resolver is the resolv.conf that the kubelet gives to the cluster's DNS pods.
type resolver struct {
	file     string // empty: the kubelet gives them none
	servers  []netip.Addr
	upstream string // a file with the servers behind a local resolver; empty: none is known
}

func lookResolver(root files, c WorkerConfig) resolver {
	r := resolver{file: "/etc/resolv.conf"}
	if file, set := c.Settings["resolvConf"].(string); set {
		r.file = strings.TrimPrefix(file, string(root))
	}
	for _, row := range root.rows(r.file) {
		if len(row) > 1 && row[0] == "nameserver" {
			if a, err := netip.ParseAddr(row[1]); err == nil {
				r.servers = append(r.servers, a)
			}
		}
	}
	if found := root.glob("/run/NetworkManager/no-stub-resolv.conf", "/run/dnsmasq/resolv.conf"); len(found) > 0 {
		r.upstream = found[0]
	}
	return r
}

// judgeResolver only warns if it does not know the cluster, whose DNS may not use the node's servers.
func (w worker) judgeResolver(_ *Facts, v *verdict) {
	r, level := w.resolver, Warning
	if c := w.cfg.Cluster; c != nil {
		if !c.Addons.DNS.Enabled || len(c.Addons.DNS.Forward) > 0 {
			return
		}
		level = w.unlessJoined()
	}
	fix := "set addons.dns.forward in cluster.yaml to your network's name servers; or set resolvConf in /etc/hactl/kubelet.yaml to a file that has them"
	if r.upstream != "" {
		fix += ", such as " + r.upstream
	}
	if i := slices.IndexFunc(r.servers, func(a netip.Addr) bool { return a.IsLoopback() || a.IsUnspecified() }); i >= 0 {
		v.Add(level, fix, "%s has the name server %s, which in a pod is the pod itself: CoreDNS would forward to itself, and exit", r.file, r.servers[i])
	} else if r.file != "" && len(r.servers) == 0 && w.cfg.Cluster != nil {
		v.Add(Warning, fix, "%s has no name server to which CoreDNS could forward", r.file)
	}
}
