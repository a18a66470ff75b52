package joining

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"reflect"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/test/must"
)

func TestOnlyClustersThatAskHaveSettings(t *testing.T) {
	v1 := config.DefaultV1()
	v1.Name, v1.Masters, v1.MastersAsNodes = "prod", cluster().Masters, config.MastersTainted
	v1.Workers = []config.Worker{{Name: "w1", Address: "10.0.0.9", Labels: map[string]string{"disk": "ssd"}}}
	mirrored := cluster()
	mirrored.Images.Mirror = "registry.example.com"
	for c, has := range map[*config.Cluster]bool{cluster(): false, mirrored: true, v1: true} {
		s, api := serve(t)
		must.Do(t, Publish(t.Context(), api, c, CA{}))
		data := map[string]string{}
		for key, value := range s.data(t, ConfigMap) {
			data[key] = value.(string)
		}
		if got, err := ReadSettings(data); err != nil || (got != nil) != has || !reflect.DeepEqual(got, SettingsOf(c)) {
			t.Errorf("%s: %+v, %v", c.APIVersion, got, err)
		}
		if !strings.Contains(data[KeyCluster], config.V1Alpha1) {
			t.Errorf("older workers cannot read:\n%s", data[KeyCluster])
		}
	}
}

// oneNode is an API with the node w1, which a controller taints just after it is first read.
type oneNode struct {
	store
	version int
	labels  object
	taints  []object
}

func (n *oneNode) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.URL.Path != "/api/v1/nodes/w1" {
		n.store.ServeHTTP(w, r)
		return
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if r.Method == http.MethodGet {
		_ = json.NewEncoder(w).Encode(object{"metadata": object{"resourceVersion": fmt.Sprint(n.version)}, "spec": object{"taints": n.taints}})
		if n.version == 0 {
			n.version, n.taints = 1, append(n.taints, object{"key": "not-ready", "effect": "NoSchedule"})
		}
		return
	}
	var patch struct {
		Metadata struct {
			ResourceVersion string
			Labels          object
		}
		Spec struct{ Taints []object }
	}
	_ = json.NewDecoder(r.Body).Decode(&patch)
	if v := patch.Metadata.ResourceVersion; v != "" && v != fmt.Sprint(n.version) {
		http.Error(w, `{"message": "it has changed"}`, http.StatusConflict)
		return
	}
	n.version, n.taints = n.version+1, patch.Spec.Taints
	for key, value := range patch.Metadata.Labels {
		if n.labels[key] = value; value == nil {
			delete(n.labels, key)
		}
	}
	_, _ = io.WriteString(w, "{}")
}

func TestRelabel(t *testing.T) {
	n := &oneNode{store: store{objects: map[string]object{}}, labels: object{"own": "x", NewLabel: "true"}}
	api := clientOf(t, n)
	tainted, schedulable := MasterMachine(config.Master{Name: "W1"}, config.MastersTainted), MasterMachine(config.Master{Name: "W1"}, config.MastersSchedulable)
	const notReady = "map[effect:NoSchedule key:not-ready]"
	for i, c := range []struct {
		machine Machine
		want    string
	}{
		{tainted, "2 map[" + ControlPlane + ": " + notLoadBalance + ": own:x] [" + notReady + " map[effect:NoSchedule key:" + ControlPlane + " value:]]"},
		{schedulable, "3 map[" + ControlPlane + ": own:x] [" + notReady + "]"},
		{schedulable, "3 map[" + ControlPlane + ": own:x] [" + notReady + "]"},                                 // nothing is written
		{Machine{Name: "w2", Taints: tainted.Taints}, "3 map[" + ControlPlane + ": own:x] [" + notReady + "]"}, // it has no node, and w1 keeps its labels
	} {
		err := Relabel(t.Context(), api, &Settings{Machines: []Machine{c.machine}})
		n.mu.Lock()
		if got := fmt.Sprint(n.version, " ", n.labels, " ", n.taints); err != nil || got != c.want {
			t.Errorf("step %d: %v\n%s, want\n%s", i, err, got, c.want)
		}
		n.mu.Unlock()
	}
}

func TestWorkersCanReadTheListOfIPv6Masters(t *testing.T) {
	c := cluster()
	c.Masters = []config.Master{{Name: "m1", Address: "fd00::11"}}
	c.Kubernetes.ServiceCIDR, c.Kubernetes.ClusterCIDR = "fd00:96::/112,10.96.0.0/16", "fd00:244::/56,10.244.0.0/16"
	text, err := forNodes(c)
	if err == nil {
		_, err = config.Parse(KeyCluster, text)
	}
	if err != nil {
		t.Errorf("%v\n%s", err, text)
	}
}

func TestWhenKubeProxyNeedsNFTables(t *testing.T) {
	c := config.DefaultV1()
	for value, want := range map[string]bool{"--v=2": true, "--proxy-mode=nftables": true, "--proxy-mode=iptables": false} {
		c.Addons.KubeProxy.Patches = []config.Patch{{Patch: "[{op: add, path: /spec/template/spec/containers/0/args/-, value: " + value + "}]"}}
		if got := SettingsOf(c).NFTables; got != want {
			t.Errorf("%s: %v", value, got)
		}
	}
	if c.Addons.KubeProxy.Patches, c.Addons.KubeProxy.Enabled = nil, false; SettingsOf(c).NFTables {
		t.Error("also without the add-on")
	}
}

// With Cilium or Calico, a join neither prepares the built-in network nor waits for what is switched off.
func TestWhatIsSwitchedOffIsNotAwaited(t *testing.T) {
	for name, k := range map[string]struct {
		off               func(*config.Addons)
		network, complete bool
	}{
		"nothing":    {func(*config.Addons) {}, true, true},
		"network":    {func(a *config.Addons) { a.Network.Enabled = false }, false, false},
		"kube-proxy": {func(a *config.Addons) { a.KubeProxy.Enabled = false }, true, false},
		"dns":        {func(a *config.Addons) { a.DNS.Enabled = false }, true, false},
		"metrics":    {func(a *config.Addons) { a.Metrics.Enabled = false }, true, true},
	} {
		c := config.DefaultV1()
		k.off(&c.Addons)
		if s := SettingsOf(c); s.Network != k.network || s.Complete != k.complete {
			t.Errorf("without %s: %+v", name, s)
		}
	}
}

func TestWhoseNodesServePods(t *testing.T) {
	for _, tc := range []struct {
		cluster         *config.Cluster
		podAccess, want string
	}{
		{config.DefaultV1(), "", "10.96.0.1:443 [10.244.0.0/16]"},
		{config.DefaultV1(), config.PodsEndpoints, ""},
		{config.Default(), "", ""},
		{config.Default(), config.PodsBalancer, "10.96.0.1:443 [10.244.0.0/16]"},
	} {
		got := ""
		tc.cluster.APIServer.PodAccess = tc.podAccess
		if s := SettingsOf(tc.cluster); s != nil && s.Service.IsValid() {
			got = fmt.Sprint(s.Service, " ", s.Pods)
		}
		if got != tc.want {
			t.Errorf("%s with %q: %q, want %q", tc.cluster.APIVersion, tc.podAccess, got, tc.want)
		}
	}
}

// A new field of Settings fails here until SettingsOf fills it, and one of the files below sets it.
func TestEachFieldIsPublished(t *testing.T) {
	const file = "apiVersion: hactl/v1\nkind: Cluster\nname: prod\n" +
		"masters: [{name: m1, address: 10.0.0.11}, {name: m2, address: 10.0.0.12}, {name: m3, address: 10.0.0.13}]\n"
	arrived := map[string]bool{}
	for _, more := range []string{
		"kubernetes: {shutdownGracePeriod: 30s}\nnodeFailover: fence\ncloudProvider: external\nproxy: {url: 'http://proxy:3128'}",
		"kubelet: {maxPods: 50}\nsysctls: {vm.max_map_count: '262144'}\naddons: {storage: {enabled: true, path: /volumes, keepDeleted: 7d}}",
		"images: {mirrors: {docker.io: [mirror.example]}, noFallback: true, caFile: /ca.pem, credentialsFile: /logins.json}",
		"images: {mirror: mirror.example}",
	} {
		published := must.Get(json.Marshal(SettingsOf(must.Get(config.Parse("cluster.yaml", []byte(file+more)))(t))))(t)
		read := reflect.ValueOf(*must.Get(ReadSettings(map[string]string{KeySettings: string(published)}))(t))
		for _, field := range reflect.VisibleFields(read.Type()) {
			arrived[field.Name] = arrived[field.Name] || !read.FieldByIndex(field.Index).IsZero()
		}
	}
	for name, ok := range arrived {
		if !ok {
			t.Errorf("Settings.%s does not reach a node", name)
		}
	}
}
