package builtin

import (
	"cmp"
	"errors"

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
		"OnNodes":  wantsNodeDNS(c),
		"Cloud":    c.HasCloud(),
	}, nil
}

func metrics(c *config.Cluster) (any, error) {
	version := "v0.9.0"
	if c.Kubernetes.Minor() < 34 {
		version = "v0.8.1"
	}
	return map[string]any{"Version": version}, nil
}
