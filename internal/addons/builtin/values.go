package builtin

import (
	"cmp"
	"errors"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/config"
)

func kubeProxy(c *config.Cluster) (any, error) {
	return map[string]any{
		"Image":     "registry.k8s.io/kube-proxy:" + c.Kubernetes.Version,
		"Port":      c.FrontDoor.Port,
		"PodRanges": c.Kubernetes.ClusterCIDR,
	}, nil
}

func network(c *config.Cluster) (any, error) {
	// Flannel's default is IPv4 only, with iptables. Its nftables mode is experimental.
	conf := map[string]any{"EnableIPv4": false, "Backend": map[string]any{"Type": "vxlan"}}
	ranges := c.Kubernetes.PodRanges()
	for _, r := range ranges {
		if r.Addr().Is4() {
			conf["EnableIPv4"], conf["Network"] = true, r
		} else {
			conf["EnableIPv6"], conf["IPv6Network"] = true, r
		}
	}
	text, err := toJSON(conf)
	return map[string]any{"Port": c.FrontDoor.Port, "Conf": text, "IPv6First": ranges[0].Addr().Is6()}, err
}

func dns(c *config.Cluster) (any, error) {
	address, ok := c.Kubernetes.DNSAddress()
	if !ok {
		return nil, errors.New("kubernetes.serviceCIDR is too small: DNS needs its tenth address")
	}
	return map[string]any{
		"Address":  address,
		"Replicas": cmp.Or(c.Addons.DNS.Replicas, 2),
		"Corefile": corefile(c.Kubernetes.ClusterDomain, c.Addons.DNS),
	}, nil
}

// corefile returns CoreDNS's configuration. During lameduck a pod that is deleted still answers,
// until every kube-proxy has dropped it. The cluster's names are not cached, so a Service resolves
// as soon as it exists.
func corefile(domain string, d config.DNS) string {
	lines := []string{
		"errors",
		"health {", "    lameduck 5s", "}",
		"ready",
		"prometheus :9153",
		"kubernetes " + domain + " in-addr.arpa ip6.arpa {", "    pods insecure", "    fallthrough in-addr.arpa ip6.arpa", "    ttl 30", "}",
		"cache 30 {", "    disable success " + domain, "    disable denial " + domain, "}",
		"loadbalance",
	}
	if !slices.Contains(d.Forward, config.ForwardNone) {
		to := cmp.Or(strings.Join(d.Forward, " "), "/etc/resolv.conf")
		lines = append(lines, "forward . "+to+" {", "    max_concurrent 1000", "}", "loop")
	}
	if extra := strings.TrimSpace(d.Plugins); extra != "" {
		lines = append(lines, strings.Split(extra, "\n")...)
	}
	return strings.TrimSpace(".:53 {\n    "+strings.Join(lines, "\n    ")+"\n}\n"+d.Servers) + "\n"
}

func metrics(c *config.Cluster) (any, error) {
	version := "v0.9.0"
	if c.Kubernetes.Minor() < 34 {
		version = "v0.8.1"
	}
	return map[string]any{"Version": version}, nil
}
