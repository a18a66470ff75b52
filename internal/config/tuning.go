package config

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/hactl/hactl/internal/config/kubeletconf"
)

// Tuning has settings for all nodes, or for one.
type Tuning struct {
	Kubelet kubeletconf.Settings `yaml:"kubelet,omitempty" json:"kubelet,omitempty"`
	Sysctls map[string]string    `yaml:"sysctls,omitempty" json:"sysctls,omitempty"`
}

// With returns t with a machine's own settings over it.
func (t Tuning) With(own Tuning) Tuning {
	sysctls := map[string]string{}
	maps.Copy(sysctls, t.Sysctls)
	maps.Copy(sysctls, own.Sysctls)
	return Tuning{kubeletconf.Merge(t.Kubelet, own.Kubelet), sysctls}
}

// Digest returns a short text that is the same for equal settings; empty: there are none.
func (t Tuning) Digest() string {
	if len(t.Kubelet)+len(t.Sysctls) == 0 {
		return ""
	}
	text, _ := json.Marshal(t) // the values are as from JSON
	return fmt.Sprintf("%.8x", sha256.Sum256(text))
}

// TuningOf returns the settings of a node.
func (c *Cluster) TuningOf(node string) Tuning {
	for _, m := range c.machines() {
		if strings.EqualFold(m.name, node) {
			return c.With(m.Tuning)
		}
	}
	return c.Tuning
}

// SysctlPath returns the path of a sysctl below /proc/sys. As in sysctl.d, a slash in a dotted name stands for a dot.
func SysctlPath(key string) string {
	if i := strings.IndexAny(key, "./"); i >= 0 && key[i] == '/' {
		return key
	}
	return strings.NewReplacer(".", "/", "/", ".").Replace(key)
}

// ownKubeletFields are those that cluster.yaml cannot set, with what to do instead.
var ownKubeletFields = map[string]string{
	"authentication": nodeProtection, "authorization": nodeProtection, "rotateCertificates": nodeProtection, "readOnlyPort": nodeProtection,
	"registerNode": neededByHactl, "runOnce": neededByHactl, "enableServer": neededByHactl, "port": neededByHactl,
	"clusterDomain":      "set kubernetes.clusterDomain instead",
	"registerWithTaints": "give the machine taints instead",
}

const (
	nodeProtection = "it protects the node; if you must, set it in the machine's /etc/hactl/kubelet.yaml"
	neededByHactl  = "hactl depends on its default"
)

const staticPodPath = "/etc/kubernetes/manifests"

// neededSysctls are the values that pods need, or that the kubelet sets at each start.
var neededSysctls = map[string]string{
	"net/ipv4/ip_forward": "1", "net/ipv4/conf/all/forwarding": "1", "net/bridge/bridge-nf-call-iptables": "1",
	"vm/overcommit_memory": "1", "vm/panic_on_oom": "0", "kernel/panic": "10", "kernel/panic_on_oops": "1",
	"kernel/keys/root_maxkeys": "1000000", "kernel/keys/root_maxbytes": "25000000",
}

// neededSysctl returns the value that a sysctl must have on c's nodes; empty: any.
func (c *Cluster) neededSysctl(path string) string {
	isForIPv6 := path == "net/ipv6/conf/all/forwarding" || path == "net/bridge/bridge-nf-call-ip6tables"
	if isForIPv6 && slices.ContainsFunc(c.Kubernetes.ServiceRanges(), func(p netip.Prefix) bool { return p.Addr().Is6() }) {
		return "1"
	}
	return neededSysctls[path]
}

var sysctlName = regexp.MustCompile(`^(abi|debug|dev|fs|kernel|net|sunrpc|user|vm)([./][\w-]+)+$`)

func (k *checker) tuning(c *Cluster) {
	commonIsValid := k.tuningAt(c, "", c.Tuning, c.Tuning)
	for _, m := range c.machines() {
		if commonIsValid && m.Digest() != "" {
			k.tuningAt(c, m.at+".", m.Tuning, c.With(m.Tuning))
		}
	}
	for i, m := range c.Masters {
		at := fmt.Sprintf("masters[%d]", i)
		k.labels(at+".labels", m.Labels)
		k.taints(at+".taints", m.Taints)
		if asNode := len(m.Labels)+len(m.Taints) > 0 || m.Digest() != ""; asNode && !c.MastersAreNodes() {
			k.bad(at, m.Name, "only a node has labels, taints, kubelet and sysctls: set mastersAsNodes to tainted or schedulable")
		}
		if dir, set := c.With(m.Tuning).Kubelet["staticPodPath"]; set && dir != staticPodPath && c.StaticPods() {
			k.bad(at, m.Name, "with supervisor: kubelet, another kubelet.staticPodPath than %s stops its control plane; set that for workers only", staticPodPath)
		}
	}
}

// tuningAt checks the settings that are written at a path, and those that are in effect with them.
func (k *checker) tuningAt(c *Cluster, at string, written, effective Tuning) (valid bool) {
	var faults []string
	unknown, err := kubeletconf.CheckFields(written.Kubelet)
	if err == nil {
		err = kubeletconf.CheckValues(effective.Kubelet)
	}
	if err != nil {
		faults = strings.Split(err.Error(), "\n")
	}
	for _, name := range slices.Sorted(maps.Keys(written.Kubelet)) {
		if why := ownKubeletFields[name]; why != "" && !isOff(name, written.Kubelet[name]) {
			faults = append(faults, name+" cannot be set here: "+why)
		}
	}
	for _, fault := range append(unknown, faults...) {
		k.bad(at+"kubelet", "", "%s", fault)
	}
	for _, key := range slices.Sorted(maps.Keys(written.Sysctls)) {
		switch path, value, needed := at+"sysctls."+key, written.Sysctls[key], c.neededSysctl(SysctlPath(key)); {
		case !sysctlName.MatchString(key):
			k.bad(path, "", "must be a name as sysctl -a prints it, such as vm.max_map_count")
		case value == "" || strings.ContainsFunc(value, func(r rune) bool { return r < ' ' && r != '\t' }):
			k.bad(path, value, "must be one line of text")
		case needed != "" && value != needed:
			k.bad(path, value, "must be %s on a node of Kubernetes", needed)
		}
	}
	return len(unknown)+len(faults) == 0
}

// isOff reports whether a value only repeats that the read-only port is closed, as hardening guides ask.
func isOff(name string, value any) bool { return name == "readOnlyPort" && value == 0.0 }

// freeForm decodes a mapping that has no type here, and merges it into v.
func (d *decoder) freeForm(n *yaml.Node, v reflect.Value, path string) {
	settings, isMapping := d.asJSON(n, path).(kubeletconf.Settings)
	if !isMapping {
		d.mismatch(n, path, wantFields)
		return
	}
	before, _ := v.Interface().(kubeletconf.Settings)
	v.Set(reflect.ValueOf(kubeletconf.Merge(before, settings)))
}

func (d *decoder) asJSON(n *yaml.Node, path string) (value any) {
	switch {
	case n.Kind == yaml.MappingNode:
		settings := kubeletconf.Settings{}
		d.pairs(n, path, func(key, val *yaml.Node, sub string) { settings[key.Value] = d.asJSON(val, sub) })
		return settings
	case n.Kind == yaml.SequenceNode:
		items := []any{}
		for i, item := range n.Content {
			items = append(items, d.asJSON(item, fmt.Sprintf("%s[%d]", path, i)))
		}
		return items
	case n.Kind == yaml.AliasNode || n.ShortTag() == "!!null":
		d.fault(n, path, "", errors.New("write its value out, or leave the field out"))
		return nil
	case n.ShortTag() == "!!bool":
		return strings.EqualFold(n.Value, "true")
	}
	var number float64 // as JSON reads it: no octal numbers, and no infinity
	if isNumber := n.ShortTag() == "!!int" || n.ShortTag() == "!!float"; isNumber && json.Unmarshal([]byte(n.Value), &number) == nil {
		return number
	}
	return n.Value
}

func numberNode(number float64) *yaml.Node {
	return &yaml.Node{Kind: yaml.ScalarNode, Value: strconv.FormatFloat(number, 'f', -1, 64)}
}
