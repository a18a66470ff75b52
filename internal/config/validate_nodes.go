package config

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
	"k8s.io/apimachinery/pkg/util/validation"
)

// machine is a master or a worker, with the path of its entry.
type machine struct {
	at, name, address, second string
	node                      bool
	taints                    []string
	Tuning
}

// machines lists the masters, then the workers.
func (c *Cluster) machines() []machine {
	var all []machine
	for i, m := range c.Masters {
		all = append(all, machine{fmt.Sprintf("masters[%d]", i), m.Name, m.Address, m.SecondAddress, c.MastersAreNodes(), m.Taints, m.Tuning})
	}
	for i, w := range c.Workers {
		all = append(all, machine{fmt.Sprintf("workers[%d]", i), w.Name, w.Address, w.SecondAddress, true, w.Taints, w.Tuning})
	}
	return all
}

// nodes checks the workers, and what masters need as nodes. The masters' own faults are found by masters.
func (k *checker) nodes(c *Cluster) {
	if err := new(MasterNodes).UnmarshalText([]byte(c.MastersAsNodes.String())); err != nil {
		k.bad("mastersAsNodes", c.MastersAsNodes, "%w", err)
	}
	first := map[string]string{} // the path of each name and address
	unique := func(path, kind, value string) {
		if earlier, twice := first[kind+value]; twice {
			k.bad(path, value, "same as %s", earlier)
			return
		}
		first[kind+value] = path
	}
	address := func(path, value string) (netip.Addr, bool) {
		a, ok := k.address(path, value)
		if ok && a.IsLoopback() {
			k.bad(path, value, "a loopback address, which other nodes cannot reach")
			return a, false
		}
		if ok {
			unique(path, "address ", value)
			k.apart(c.Kubernetes, path, value)
		}
		return a, ok
	}
	for _, m := range slices.Backward(c.machines()[:len(c.Masters)]) {
		first["name "+m.name], first["address "+m.address] = m.at+".name", m.at+".address"
	}
	pods := c.Kubernetes.PodRanges()
	for _, m := range c.machines()[len(c.Masters):] {
		switch {
		case m.name == "":
			k.bad(m.at+".name", "", "missing: the name of the worker's node")
		case len(validation.IsDNS1123Subdomain(m.name)) > 0:
			k.bad(m.at+".name", m.name, "must be a host name: lower-case letters, digits, inner dashes and dots")
		default:
			unique(m.at+".name", "name ", m.name)
		}
		if a, ok := address(m.at+".address", m.address); ok && pods != nil && a.Is4() != pods[0].Addr().Is4() {
			k.bad(m.at+".address", m.address, "must be %s, as kubernetes.clusterCIDR %s is", family(pods[0].Addr()), pods[0])
		}
	}
	for _, m := range c.machines() {
		path := m.at + ".secondAddress"
		switch {
		case pods == nil: // reported elsewhere
		case m.second == "" && m.node && len(pods) == 2:
			k.bad(path, "", "missing: its %s address, which a node of a dual-stack cluster needs", family(pods[1].Addr()))
		case m.second == "":
		case len(pods) != 2:
			k.bad(path, m.second, "only for dual stack: kubernetes.clusterCIDR has one range")
		default:
			if a, ok := address(path, m.second); ok && a.Is4() != pods[1].Addr().Is4() {
				k.bad(path, m.second, "must be %s, as the second range of kubernetes.clusterCIDR is", family(pods[1].Addr()))
			}
		}
	}
	for i, w := range c.Workers {
		k.labels(fmt.Sprintf("workers[%d].labels", i), w.Labels)
		k.taints(fmt.Sprintf("workers[%d].taints", i), w.Taints)
	}
	k.tuning(c)
	if c.CloudProvider != "" && !c.HasCloud() {
		k.bad("cloudProvider", c.CloudProvider, "must be external, with your provider's cloud controller as an add-on; or leave the field out")
	}
}

func family(a netip.Addr) string {
	if a.Is4() {
		return "IPv4"
	}
	return "IPv6"
}

// labelFault returns why a key and a value are not a label or a taint; empty: they are one.
func labelFault(key, value string) string {
	const form = "at most 63 letters and digits, with - _ or . between them"
	switch {
	case len(validation.IsQualifiedName(key)) > 0:
		return "its key must be [DOMAIN/]NAME, and NAME " + form
	case len(validation.IsValidLabelValue(value)) > 0:
		return "its value must be " + form
	}
	return ""
}

func (k *checker) labels(path string, labels map[string]string) {
	for _, key := range slices.Sorted(maps.Keys(labels)) {
		if why := labelFault(key, labels[key]); why != "" {
			k.bad(path+"."+key, labels[key], "%s", why)
		}
	}
}

func (k *checker) taints(path string, taints []string) {
	first := map[string]int{}
	for i, taint := range taints {
		at := fmt.Sprintf("%s[%d]", path, i)
		pair, effect, _ := strings.Cut(taint, ":")
		key, value, _ := strings.Cut(pair, "=")
		earlier, twice := first[key+":"+effect]
		switch why := labelFault(key, value); {
		case !slices.Contains([]string{"NoSchedule", "PreferNoSchedule", "NoExecute"}, effect):
			k.bad(at, taint, "must be KEY[=VALUE]:EFFECT, with the effect NoSchedule, PreferNoSchedule or NoExecute")
		case why != "":
			k.bad(at, taint, "%s", why)
		case twice:
			k.bad(at, taint, "same key and effect as %s[%d]", path, earlier)
		default:
			first[key+":"+effect] = i
		}
	}
}

// addons checks the form of the patches, and what the add-ons need of other settings. Whether a patch
// fits its add-on is only known when that is rendered.
func (k *checker) addons(c *Cluster) {
	for _, name := range AddonNames() {
		for i, p := range c.Addons.ByName(name).Patches {
			k.patch(fmt.Sprintf("addons.%s.patches[%d]", name, i), p)
		}
	}
	kube := c.Kubernetes
	services, pods := kube.ServiceRanges(), kube.PodRanges()
	if services == nil || pods == nil {
		return // reported elsewhere
	}
	if _, ok := kube.DNSAddress(); !ok && c.Addons.DNS.Enabled {
		k.bad("kubernetes.serviceCIDR", kube.ServiceCIDR, "too small for addons.dns, whose Service has the tenth address")
	}
	familiesDiffer := len(pods) == 1 && len(services) == 1 && pods[0].Addr().Is4() != services[0].Addr().Is4()
	if routes := c.Addons.Network.Enabled || c.Addons.KubeProxy.Enabled; routes && familiesDiffer {
		k.bad("kubernetes.clusterCIDR", kube.ClusterCIDR, "must be %s, as kubernetes.serviceCIDR is: services could not reach their pods", family(services[0].Addr()))
	}
	for i, s := range c.Singletons {
		if s.Name == KubeControllerManager && s.ExtraArgs["allocate-node-cidrs"] == "false" && c.Addons.Network.Enabled {
			k.bad(fmt.Sprintf("singletons[%d].extraArgs.allocate-node-cidrs", i), "false",
				"addons.network needs a range for each node; turn it off if your own network assigns the addresses")
		}
	}
}

func (k *checker) patch(path string, p Patch) {
	if p.Target.Kind == "" {
		k.bad(path+".target.kind", "", "missing: the kind of the object, such as Deployment")
	}
	if p.Target.Name == "" {
		k.bad(path+".target.name", "", "missing: the name of the object")
	}
	var doc yaml.Node
	switch err := yaml.Unmarshal([]byte(p.Patch), &doc); {
	case err != nil:
		k.bad(path+".patch", "", "not YAML or JSON: %s", strings.TrimPrefix(err.Error(), "yaml: "))
	case len(doc.Content) == 0 || doc.Content[0].Kind == yaml.ScalarNode:
		k.bad(path+".patch", "", "must be a text that contains a mapping (a strategic merge patch) or a list (a JSON patch)")
	}
}
