package builtin

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/test/must"
)

// cluster returns a configuration of one master, with more lines.
func cluster(t testing.TB, more string) *config.Cluster {
	t.Helper()
	text := "apiVersion: hactl/v1\nkind: Cluster\nname: prod\n" + more + "\n"
	if !strings.Contains(more, "masters:") {
		text += "masters: [{name: m1, address: 10.0.0.1}]\n"
	}
	return must.Get(config.Parse("cluster.yaml", []byte(text)))(t)
}

func rendered(t testing.TB, name string, c *config.Cluster) []*unstructured.Unstructured {
	t.Helper()
	return must.Get(Render(name, c))(t)
}

// find returns the object KIND/NAME.
func find(t testing.TB, objects []*unstructured.Unstructured, id string) *unstructured.Unstructured {
	t.Helper()
	for _, o := range objects {
		if o.GetKind()+"/"+o.GetName() == id {
			return o
		}
	}
	t.Fatalf("no %s", id)
	return nil
}

func podIn(t testing.TB, o *unstructured.Unstructured) corev1.PodSpec {
	t.Helper()
	return must.Get(podOf(o))(t)
}

// expectWords checks which words the objects have as JSON.
func expectWords(t *testing.T, about string, objects []*unstructured.Unstructured, has, hasNot []string) {
	t.Helper()
	text := must.Get(toJSON(objects))(t)
	for i, words := range slices.Concat(has, hasNot) {
		if want := i < len(has); strings.Contains(text, words) != want {
			t.Errorf("%s: contains %s: %v, want %v", about, words, !want, want)
		}
	}
}

func field(o *unstructured.Unstructured, path ...string) string {
	text, _, _ := unstructured.NestedString(o.Object, path...)
	return text
}

func TestEveryAddonRendersValidObjects(t *testing.T) {
	c := cluster(t, "")
	owner := map[string]string{}
	for _, name := range Names() {
		objects := rendered(t, name, c)
		if !reflect.DeepEqual(objects, rendered(t, name, c)) {
			t.Errorf("%s differs from call to call", name)
		}
		for _, o := range objects {
			id := o.GetKind() + "/" + o.GetNamespace() + "/" + o.GetName()
			if other := owner[id]; other != "" && o.GetKind() != "Namespace" {
				t.Errorf("%s is in %s and in %s", id, other, name)
			}
			owner[id] = name
			if typed := typeOf(o); typed != nil {
				if err := runtime.DefaultUnstructuredConverter.FromUnstructuredWithValidation(o.DeepCopy().Object, typed, true); err != nil {
					t.Errorf("%s: %v", id, err)
				}
			} else if !slices.Contains([]string{"APIService", "CustomResourceDefinition", "GatewayClass", "Gateway"}, o.GetKind()) {
				t.Errorf("%s: its patches would not be checked", id)
			}
			for _, container := range podIn(t, o).Containers {
				if _, tag, _ := strings.Cut(container.Image, ":"); !strings.ContainsAny(tag, "0123456789") || container.Resources.Requests.Memory().IsZero() {
					t.Errorf("%s: %s is not pinned, or requests no memory", id, container.Image)
				}
				// A new kubelet waits for up to a period before it probes, and hactl waits for the pod.
				for _, probe := range []*corev1.Probe{container.StartupProbe, container.ReadinessProbe} {
					if probe != nil && probe.PeriodSeconds > 10 {
						t.Errorf("%s: %s can take %d s to become ready", id, container.Name, probe.PeriodSeconds)
					}
				}
			}
		}
	}
	if _, err := Render("cilium", c); err == nil || !strings.Contains(err.Error(), "kube-proxy, network, dns") {
		t.Errorf("an unknown name: %v", err)
	}
}

func TestTheClustersSettingsArrive(t *testing.T) {
	for name, c := range map[string]struct {
		settings    string
		has, hasNot []string
	}{
		"defaults": {
			has: []string{
				`--cluster-cidr=10.244.0.0/16`, `"clusterIP":"10.96.0.10"`, `{"name":"KUBERNETES_SERVICE_PORT","value":"6443"}`, `forward . /etc/resolv.conf`,
				`\"EnableIPv4\":true,\"Network\":\"10.244.0.0/16\"`, `kubernetes cluster.local `, `metrics-server:v0.9.0`,
			},
			hasNot: []string{"IPv6", "kubelet-insecure-tls", "uninitialized"},
		},
		"port, domain, version": {
			settings: "frontDoor: {port: 8443}\nkubernetes: {clusterDomain: corp.example, version: v1.33.13}",
			has:      []string{`"value":"8443"`, `kubernetes corp.example `, `disable denial corp.example`, `kube-proxy:v1.33.13`, `metrics-server:v0.8.1`},
			hasNot:   []string{"6443", "cluster.local"},
		},
		"dual stack": {
			settings: "masters: [{name: m1, address: 10.0.0.1, secondAddress: 'fd00::1'}]\nkubernetes: {clusterCIDR: '10.244.0.0/16,fd00:1::/56', serviceCIDR: '10.96.0.0/16,fd00:2::/112'}",
			has:      []string{`"--cluster-cidr=10.244.0.0/16,fd00:1::/56"`, `\"EnableIPv4\":true,\"EnableIPv6\":true,\"IPv6Network\":\"fd00:1::/56\"`},
			hasNot:   []string{"--public-ipv6"},
		},
		"IPv6 only": {
			settings: "masters: [{name: m1, address: 'fd00::1'}]\nkubernetes: {clusterCIDR: 'fd00:1::/56', serviceCIDR: 'fd00:2::/112'}",
			has:      []string{`"clusterIP":"fd00:2::a"`, `\"EnableIPv4\":false`, `"--public-ipv6=$(NODE_IP)"`},
			hasNot:   []string{"10.244", "10.96"},
		},
		"DNS": {
			settings: `addons: {dns: {replicas: 5, forward: [10.0.0.2, "10.0.0.3:54"], plugins: log, servers: "corp:53 {\n  forward . 10.0.0.4\n}"}}`,
			has:      []string{`"replicas":5`, `forward . 10.0.0.2 10.0.0.3:54 {`, `    log\n}\ncorp:53 {\n  forward . 10.0.0.4\n}\n"`},
			hasNot:   []string{"resolv.conf"},
		},
		"a cloud":       {settings: "cloudProvider: external", has: []string{`"key":"node.cloudprovider.kubernetes.io/uninitialized"`}},
		"no forwarding": {settings: "addons: {dns: {forward: [none]}}", hasNot: []string{"forward", "loop"}},
	} {
		var all []*unstructured.Unstructured
		for _, addon := range []string{config.AddonKubeProxy, config.AddonNetwork, config.AddonDNS, config.AddonMetrics} {
			all = append(all, rendered(t, addon, cluster(t, c.settings))...)
		}
		expectWords(t, name, all, c.has, c.hasNot)
	}
}

func TestAChangedFileReplacesOnlyItsPods(t *testing.T) {
	template := func(settings, id string) any {
		return find(t, rendered(t, config.AddonNetwork, cluster(t, settings)), id).Object["spec"]
	}
	const changed = `addons: {network: {patches: [{target: {kind: ConfigMap, name: flannel}, patch: 'data: {net-conf.json: "{}"}'}]}}`
	for id, same := range map[string]bool{"DaemonSet/flannel": false, "DaemonSet/kube-network-policies": true} {
		if reflect.DeepEqual(template("", id), template(changed, id)) != same {
			t.Errorf("%s: unchanged is %v, want %v", id, !same, same)
		}
	}
}

func TestImagesFollowPatches(t *testing.T) {
	c := cluster(t, `addons: {dns: {patches: [{target: {kind: Deployment, name: coredns}, patch: 'spec: {template: {spec: {containers: [{name: coredns, image: "own/dns:1"}]}}}'}]}}`)
	got, err := Images(c, config.AddonKubeProxy, config.AddonDNS)
	if want := []string{"own/dns:1", "registry.k8s.io/kube-proxy:" + c.Kubernetes.Version}; err != nil || !slices.Equal(got, want) {
		t.Errorf("%v, %v; want %v", got, err, want)
	}
}

func TestTheCNIConfigurationIsMadeFromFlannelsFile(t *testing.T) {
	script := field(find(t, rendered(t, config.AddonNetwork, cluster(t, "")), "ConfigMap/flannel"), "data", "install-cni.sh")
	const (
		v4 = "FLANNEL_NETWORK=10.244.0.0/16\nFLANNEL_SUBNET=10.244.3.129/25\n"
		v6 = "FLANNEL_IPV6_NETWORK=fd00:1::/56\nFLANNEL_IPV6_SUBNET=fd00:1:0:1::1/64\n"
	)
	for env, want := range map[string]string{
		"":      "", // flannel has not written it yet
		v4:      `{"MTU":1450,"IPAM":{"Ranges":[[{"subnet":"10.244.3.128/25"}]],"Routes":[{"dst":"10.244.0.0/16"}]}}`,
		v6:      `{"MTU":1450,"IPAM":{"Ranges":[[{"subnet":"fd00:1:0:1::0/64"}]],"Routes":[{"dst":"fd00:1::/56"}]}}`,
		v4 + v6: `{"MTU":1450,"IPAM":{"Ranges":[[{"subnet":"10.244.3.128/25"}],[{"subnet":"fd00:1:0:1::0/64"}]],"Routes":[{"dst":"10.244.0.0/16"},{"dst":"fd00:1::/56"}]}}`,
	} {
		dir, subnet := t.TempDir(), filepath.Join(t.TempDir(), "subnet.env")
		if env != "" {
			must.Do(t, os.WriteFile(subnet, []byte(env+"FLANNEL_MTU=1450\nFLANNEL_IPMASQ=true\n"), 0o600))
		}
		cmd := exec.CommandContext(t.Context(), "sh", "-c", script)
		cmd.Env = append(os.Environ(), "SUBNET_FILE="+subnet, "CNI_DIR="+dir)
		out, err := cmd.CombinedOutput()
		text, readErr := os.ReadFile(filepath.Join(dir, "10-hactl.conflist"))
		if env == "" {
			if err == nil || readErr == nil {
				t.Errorf("without flannel's file it succeeds, or writes %s", text)
			}
			continue
		}
		var list struct {
			Plugins []struct {
				MTU  int
				IPAM struct{ Ranges, Routes any }
			}
		}
		if jsonErr := json.Unmarshal(text, &list); err != nil || jsonErr != nil {
			t.Fatalf("%v, %v: %s%s", err, jsonErr, out, text)
		}
		if got, _ := toJSON(list.Plugins[0]); got != want {
			t.Errorf("got  %s\nwant %s", got, want)
		}
	}
}
