package kube

import (
	"fmt"
	"slices"

	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
)

// cisBenchmark is the newest version of the CIS Kubernetes benchmark that kube-bench supports.
const cisBenchmark = "cis-1.12"

// benchPart is a component in kube-bench's config.yaml.
type benchPart struct {
	Optional          bool     `json:"optional,omitempty"`
	Bins              []string `json:"bins"`
	Confs             []string `json:"confs,omitempty"`
	DefaultConf       string   `json:"defaultconf,omitempty"`
	Kubeconfig        []string `json:"kubeconfig,omitempty"`
	DefaultKubeconfig string   `json:"defaultkubeconfig,omitempty"`
	Data              []string `json:"datadirs,omitempty"`
	DefaultData       string   `json:"defaultdatadir,omitempty"`
}

// Bench returns a config.yaml that tells kube-bench where a master's processes and files are: it
// has units instead of pod manifests, and etcd runs inside hactl.
//
// If a program's name has several words, kube-bench looks for a process with the first word as
// its name, and then for a command line that begins with all of them, as a regular expression. So
// it finds the two singletons even on masters that only wait to run them, through podmaster,
// whose command line contains theirs.
func Bench(l layout.Layout, c *config.Cluster) ([]byte, error) {
	unit := func(name string) string { return l.Under("/etc/systemd/system/" + name + ".service") }
	part := func(conf string, bins ...string) benchPart {
		return benchPart{Bins: bins, Confs: []string{conf}, DefaultConf: conf}
	}
	singleton := func(name, who string) benchPart {
		// The kernel only keeps the first 15 letters of a process's name.
		names := slices.Compact([]string{name, name[:min(len(name), 15)], "podmaster .*/" + name})
		p := part(unit("podmaster@"+name), names...)
		p.Kubeconfig, p.DefaultKubeconfig = []string{l.Kubeconfig(who)}, l.Kubeconfig(who)
		return p
	}
	apiserver := part(unit("kube-apiserver"), "kube-apiserver")
	etcd := part(unit("hactl-etcd"), "hactl etcd run")
	etcd.Data, etcd.DefaultData = []string{l.EtcdData()}, l.EtcdData()

	// The parts of kube-bench's config.yaml that its rules for masters use. For nodes its own
	// configuration works.
	data, err := yaml.Marshal(map[string]any{
		"master": map[string]any{
			"components":        []string{"apiserver", "scheduler", "controllermanager", "etcd", "kubelet"},
			"apiserver":         apiserver,
			"scheduler":         singleton(config.KubeScheduler, "scheduler"),
			"controllermanager": singleton(config.KubeControllerManager, "controller-manager"),
			"etcd":              etcd,
			"kubelet":           benchPart{Optional: true, Bins: []string{"kubelet"}},
		},
		"etcd":            map[string]any{"components": []string{"etcd"}, "etcd": etcd},
		"controlplane":    map[string]any{"components": []string{"apiserver"}, "apiserver": apiserver},
		"version_mapping": map[string]string{fmt.Sprintf("1.%d", c.Kubernetes.Minor()): cisBenchmark},
		"target_mapping":  map[string][]string{cisBenchmark: {"master", "etcd", "controlplane"}},
	})
	if err != nil {
		return nil, fmt.Errorf("write kube-bench's configuration: %w", err)
	}
	return append([]byte(`# Where kube-bench finds this master's processes and files; made by hactl config cis.
#   kube-bench run --config THIS-FILE --config-dir ITS-CFG-FOLDER --benchmark `+cisBenchmark+` --targets master,etcd,controlplane
`), data...), nil
}
