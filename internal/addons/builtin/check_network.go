package builtin

import (
	"encoding/json"
	"net/netip"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/hactl/hactl/internal/config"
)

// flannelRanges examines flannel's file, which a patch can only replace as a whole. flannel exits unless its range
// of each enabled family contains the node's.
func (f *findings) flannelRanges(c *config.Cluster, path string, before, o *unstructured.Unstructured) {
	const file = "net-conf.json"
	ours, had, _ := unstructured.NestedString(before.Object, "data", file)
	text, has, _ := unstructured.NestedString(o.Object, "data", file)
	malformed := has && !json.Valid([]byte(text)) // the caller reports that
	if !had || malformed {
		return
	}
	conf := struct {
		EnableIPv4, EnableIPv6 bool
		Network, IPv6Network   netip.Prefix
		Backend                struct{ Type string }
	}{EnableIPv4: true}
	advice := "a patch replaces the whole file, so begin with " + strings.TrimSpace(ours)
	err := json.Unmarshal([]byte(text), &conf)
	if has && err != nil {
		f.fault(path, "flannel would not start: %s: %w; %s", file, err, advice)
		return
	}
	for _, family := range []struct {
		field        string
		is4, enabled bool
		network      netip.Prefix
	}{{"Network", true, conf.EnableIPv4, conf.Network}, {"IPv6Network", false, conf.EnableIPv6, conf.IPv6Network}} {
		ranges := c.Kubernetes.PodRanges()
		i := slices.IndexFunc(ranges, func(r netip.Prefix) bool { return r.Addr().Is4() == family.is4 })
		fits := i >= 0 && family.network.Overlaps(ranges[i])
		covers := family.enabled && fits && family.network.Bits() <= ranges[i].Bits()
		switch {
		case family.enabled && !fits:
			f.fault(path, "flannel would not start: %s has no %s that fits kubernetes.clusterCIDR %s; %s", file, family.field, c.Kubernetes.ClusterCIDR, advice)
			return
		case i >= 0 && !covers:
			f.warn(path, "flannel would not serve all of the pods' range %s; %s", ranges[i], advice)
		}
	}
	if conf.Backend.Type == "" {
		f.warn(path, "%s names no Backend, and flannel's default is not vxlan; %s", file, advice)
	}
}

// proxyRanges warns if kube-proxy would take other addresses for those of pods.
func (f *findings) proxyRanges(c *config.Cluster, path string, o *unstructured.Unstructured) {
	pod, _ := podOf(o)
	for _, container := range pod.Containers {
		for _, arg := range container.Args {
			if ranges, ok := strings.CutPrefix(arg, "--cluster-cidr="); ok && ranges != "" && ranges != c.Kubernetes.ClusterCIDR {
				f.warn(path, "%s is not the pods' range: unless your network gives pods those addresses, write --cluster-cidr=%s", arg, c.Kubernetes.ClusterCIDR)
			}
		}
	}
}
