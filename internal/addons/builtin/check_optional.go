package builtin

import (
	"maps"
	"net/netip"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/hactl/hactl/internal/config"
)

// optional warns of settings of storage, loadBalancer and ingress that would do nothing.
func (f *findings) optional(a config.Addons) {
	if !a.Storage.Enabled && a.Storage.Path != "" {
		f.warn("addons.storage.path", "has no effect while the add-on is off: add enabled: true")
	}
	ingress := map[string]bool{
		"withoutGatewayAPI": a.Ingress.WithoutGatewayAPI, "cloudBalancer": a.Ingress.CloudBalancer, "proxyProtocolFrom": len(a.Ingress.ProxyProtocolFrom) > 0,
	}
	for _, field := range slices.Sorted(maps.Keys(ingress)) {
		if ingress[field] && !a.Ingress.Enabled {
			f.warn("addons.ingress."+field, "has no effect while the add-on is off: add enabled: true")
		}
	}
	for _, r := range a.LoadBalancer.Ranges() {
		if r.First == r.Last && r.First.Is4() && slices.Contains([]byte{0, 255}, r.First.As4()[3]) && len(a.LoadBalancer.BGP.Peers) == 0 {
			f.warn("addons.loadBalancer.addresses", "no Service gets %s, because addresses that end in .0 or .255 are skipped: choose another", r.First)
		}
	}
}

// chosenAddresses warns if a patch has given o, a Service, an address that cluster.yaml does not offer.
func (f *findings) chosenAddresses(c *config.Cluster, path string, o *unstructured.Unstructured) {
	for _, text := range strings.FieldsFunc(o.GetAnnotations()["metallb.io/loadBalancerIPs"], func(r rune) bool { return r == ',' || r == ' ' }) {
		a, _ := netip.ParseAddr(text)
		if !slices.ContainsFunc(c.Addons.LoadBalancer.Ranges(), func(r config.AddressRange) bool { return r.Contains(a) }) {
			f.warn(path, "asks for %q, which is not in addons.loadBalancer.addresses: unless a pool of your own has it, the Service gets no address", text)
		}
	}
}
