package config

import (
	"errors"
	"fmt"
	"os"
	"reflect"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config/layout"
)

// Migration is a configuration's main file in the format V1, with the same meaning as before.
type Migration struct {
	File    string
	Text    []byte
	Current bool          // it had that format already, and Text is unchanged
	Kept    []KeptDefault // what Text has in addition, in the order of the fields
}

// KeptDefault is a default of V1Alpha1 that a Migration wrote out.
type KeptDefault struct {
	Path, Value string
	Effect      string // of V1's default
}

// differences lists the fields whose defaults depend on the format, with their effective values in c. A
// default may also depend on an earlier field.
func differences(c *Cluster) []KeptDefault {
	enabled := func(name, effect string) KeptDefault {
		return KeptDefault{"addons." + name + ".enabled", fmt.Sprint(c.Addons.ByName(name).Enabled), effect}
	}
	egress := EgressDirect
	if c.Tunnels() {
		egress = EgressTunnel
	}
	standby := StandbyCold
	if c.WarmScheduler() {
		standby = StandbyWarm
	}
	return []KeptDefault{
		{"mastersAsNodes", c.MastersAsNodes.String(), "tainted or schedulable makes every master a node, with a kubelet and containerd from the package hactl-node"},
		enabled(AddonNetwork, "true runs flannel and kube-network-policies on every node; remove your own network plugin first, and restart all pods afterwards"),
		enabled(AddonKubeProxy, "true runs kube-proxy with nftables on every node; remove your own kube-proxy or its replacement first"),
		enabled(AddonDNS, "true runs CoreDNS at the tenth address of the service range; remove your own DNS first"),
		enabled(AddonMetrics, "true runs metrics-server, for kubectl top and autoscaling; remove your own first"),
		{"apiServer.egress.mode", egress, "auto makes masters that are not nodes reach webhooks and aggregated APIs " +
			"only through nodes on which this release has run hactl join --worker"},
		{"kubernetes.schedulerStandby", standby, "auto runs kube-scheduler on every master, which takes its memory there, so that it fails over faster"},
		{"kubernetes.version", c.Kubernetes.Version, "leave it, hactl upgrade changes a running cluster's version"},
		{"kubernetes.serviceCIDR", c.Kubernetes.ServiceCIDR, "leave it, a running cluster cannot change its range"},
		{"kubernetes.clusterCIDR", c.Kubernetes.ClusterCIDR, "leave it, a running cluster cannot change its range"},
		{"apiServer.podAccess", c.PodAccess(), "balancer leads pods through their node's balancer, with an nftables table on every node"},
		{"nodeFailover", c.Failover().String(), "traffic takes a node that the masters do not hear out of all Services within seconds"},
	}
}

// Migrate converts a file, which is read with its drop-ins; those of l if there are no files. It
// only changes apiVersion and adds fields, so comments and layout stay.
func Migrate(l layout.Layout, files ...string) (*Migration, error) {
	var err error
	if len(files) == 0 {
		if files, err = filesOf(l); err != nil {
			return nil, err
		}
	}
	var sources []source
	before, err := LoadFrom(func(name string) ([]byte, error) {
		data, err := os.ReadFile(name)
		sources = append(sources, source{name, data})
		return data, err
	}, files)
	if err != nil {
		return nil, err
	}
	m := &Migration{File: files[0], Text: sources[0].data, Current: before.APIVersion == V1}
	if m.Current {
		return m, nil
	}
	if files[0] == l.ConfigFile() {
		before.Kubernetes.addMachine(l, files)
		before.Kubernetes.Emulation = Emulation{}
	}
	if err := m.convert(before, sources[1:]); err != nil {
		return nil, exitcode.Errorf(exitcode.Refused, "migrate %s: %w", m.File, err).
			WithHint("hactl config show prints the configuration as one plain file, which can be migrated")
	}
	return m, nil
}

func (m *Migration) convert(before *Cluster, dropIns []source) error {
	const bom = "\ufeff"
	text, marked := strings.CutPrefix(string(m.Text), bom)
	decode := func() (*decoder, *Cluster) {
		return decodeAll(append([]source{{m.File, []byte(text)}}, dropIns...))
	}
	text, err := withField(text, []string{"apiVersion"}, V1)
	if err != nil {
		return err
	}
	d, after := decode()
	if after.APIVersion != V1 {
		return fmt.Errorf("%s also sets apiVersion; remove it there", d.where("apiVersion"))
	}
	for i, old := range differences(before) {
		if old.Value == differences(after)[i].Value {
			continue
		}
		m.Kept = append(m.Kept, old)
		if text, err = withField(text, strings.Split(old.Path, "."), old.Value); err != nil {
			return err
		}
		d, after = decode()
	}
	now := differences(after)
	for i, old := range differences(before) {
		if old.Value != now[i].Value && len(d.faults) == 0 {
			return fmt.Errorf("a drop-in resets %s to its default, which differs in %s; write %s there", old.Path, V1, old.Value)
		}
	}
	after.APIServer.PodAccess, after.NodeFailover = before.APIServer.PodAccess, before.NodeFailover
	after.APIVersion, after.APIServer.Egress.Mode = before.APIVersion, before.APIServer.Egress.Mode
	after.Kubernetes.SchedulerStandby = before.Kubernetes.SchedulerStandby
	if len(d.faults) > 0 || !reflect.DeepEqual(after, before) {
		return errors.New("its layout does not allow adding fields")
	}
	if marked {
		text = bom + text
	}
	m.Text = []byte(text)
	return nil
}

// Write replaces the file, and returns the name of a copy of the previous one.
func (m *Migration) Write() (kept string, err error) {
	fi, err := os.Stat(m.File)
	if err != nil {
		return "", err
	}
	if kept, err = atomicfile.KeepIfOther(m.File, m.Text); err != nil {
		return "", err
	}
	return kept, atomicfile.Write(m.File, m.Text, fi.Mode().Perm())
}

// withField returns text with the field at path set to value, which must need no quotes. All other
// bytes stay. The caller checks the result by reading it.
func withField(text string, path []string, value string) (string, error) {
	var doc yaml.Node
	if err := yaml.Unmarshal([]byte(text), &doc); err != nil {
		return "", err
	}
	if len(doc.Content) == 0 || !strings.Contains(text, "apiVersion") || strings.Count(text, "\r") != strings.Count(text, "\r\n") {
		return "", errors.New("only UTF-8 with the line ends of Unix or Windows can be edited")
	}
	for mapping := doc.Content[0]; ; path = path[1:] {
		key, v := pairOf(mapping, path[0])
		switch {
		case v == nil:
			return withPair(text, mapping, mapping == doc.Content[0], path, value), nil
		case v.Kind == yaml.MappingNode && len(path) > 1:
			mapping = v
		case v.Value == "": // "key:" and nothing else
			before, after := cutAt(text, key)
			name, after, _ := strings.Cut(after, ":")
			return before + name + ": " + flow(path[1:], value) + after, nil
		default:
			before, after := cutAt(text, v)
			return before + strings.Replace(after, v.Value, flow(path[1:], value), 1), nil
		}
	}
}

// withPair adds a field to a mapping: at the end of a file, and otherwise at the mapping's beginning.
func withPair(text string, mapping *yaml.Node, top bool, path []string, value string) string {
	pair := path[0] + ": " + flow(path[1:], value)
	if mapping.Style&yaml.FlowStyle != 0 {
		before, after := cutAt(text, mapping)
		if len(mapping.Content) > 0 {
			pair += ", "
		}
		return before + strings.Replace(after, "{", "{"+pair, 1)
	}
	newline := "\n"
	if strings.Contains(text, "\r\n") {
		newline = "\r\n"
	}
	indent := strings.Repeat(" ", mapping.Content[0].Column-1)
	if len(path) > 2 {
		pair = path[0] + ":" + newline + indent + "  " + path[1] + ": " + flow(path[2:], value)
	}
	if !top {
		before, after := cutAt(text, mapping.Content[0])
		return before + pair + newline + indent + after
	}
	body, end, ends := strings.Cut(text, "\n...") // the end of the document
	if ends {
		body, end = body+"\n", "..."+end
	}
	if !strings.HasSuffix(body, "\n") {
		body += newline
	}
	return body + indent + pair + newline + end
}

// flow writes value below the keys of path: {a: {b: value}}.
func flow(path []string, value string) string {
	if len(path) == 0 {
		return value
	}
	return "{" + path[0] + ": " + flow(path[1:], value) + "}"
}
