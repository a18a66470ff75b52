package builtin

import (
	"reflect"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/test/must"
)

const traffic = "nodeFailover: traffic\n"

func podPatch(id, spec string) config.Patch {
	return patchOf(id, "spec: {template: {spec: {"+spec+"}}}")
}

func TestWhenEveryNodeRunsDNS(t *testing.T) {
	for settings, want := range map[string]bool{
		traffic: true,
		traffic + "addons: {dns: {everyNode: false}}":         false,
		"nodeFailover: off\naddons: {dns: {everyNode: true}}": true,
		traffic + "kubernetes: {version: v1.34.0}":            true,
		traffic + "kubernetes: {version: v1.33.13}":           false,
		"nodeFailover: off":                                   false,
		traffic + "kubernetes: {version: v1.34.0}\napiServer: {extraArgs: {feature-gates: PreferSameTrafficDistribution=false}}": false,
	} {
		text, err := toJSON(rendered(t, config.AddonDNS, cluster(t, settings)))
		for _, part := range []string{`"trafficDistribution":"PreferSameNode"`, `"DaemonSet"`, `"PriorityClass"`, "matchExpressions"} {
			if err != nil || strings.Contains(text, part) != want {
				t.Errorf("%q: has %s: %v, want %v (%v)", settings, part, !want, want, err)
			}
		}
	}
}

// Its pods are not replaced, so no lookup is lost when a cluster gains or loses the DaemonSet.
func TestTheDeploymentIsTheSameAtEveryLevel(t *testing.T) {
	deployment := func(settings string) any {
		return find(t, rendered(t, config.AddonDNS, cluster(t, settings)), "Deployment/coredns")
	}
	if !reflect.DeepEqual(deployment(traffic), deployment("nodeFailover: off")) {
		t.Error("it differs")
	}
}

func TestWhatSelectsTheNodesDNS(t *testing.T) {
	objects := rendered(t, config.AddonDNS, cluster(t, traffic))
	selects := func(id, workload string) bool {
		pod, _, _ := unstructured.NestedStringMap(find(t, objects, workload).Object, "spec", "template", "metadata", "labels")
		raw, _, _ := unstructured.NestedMap(find(t, objects, id).Object, "spec", "selector")
		if strings.HasPrefix(id, "Service/") {
			raw = map[string]any{"matchLabels": raw}
		}
		var s metav1.LabelSelector
		must.Do(t, runtime.DefaultUnstructuredConverter.FromUnstructured(raw, &s))
		selector, err := metav1.LabelSelectorAsSelector(&s)
		return err == nil && selector.Matches(labels.Set(pod))
	}
	for id, want := range map[string][2]bool{
		"Service/kube-dns": {true, true}, "PodDisruptionBudget/coredns": {true, false}, "DaemonSet/coredns-node": {false, true},
	} {
		if got := [2]bool{selects(id, "Deployment/coredns"), selects(id, "DaemonSet/coredns-node")}; got != want {
			t.Errorf("%s selects the pods of the Deployment and the DaemonSet: %v, want %v", id, got, want)
		}
	}
}

func TestPatchesOfTheDeploymentReachEveryNode(t *testing.T) {
	c := cluster(t, traffic)
	plain := find(t, rendered(t, config.AddonDNS, c), "DaemonSet/coredns-node")
	if pod := podIn(t, plain); pod.PriorityClassName != "hactl-node-dns" || len(pod.Tolerations) != 1 || pod.Tolerations[0].Key != "" || pod.TopologySpreadConstraints != nil {
		t.Errorf("without patches: %+v", pod)
	}

	c.Addons.DNS.Plugins = "log"
	c.Addons.DNS.Patches = []config.Patch{
		podPatch("DaemonSet/coredns-node", "containers: [{name: coredns, resources: {requests: {cpu: 10m}}}]"),
		podPatch("Deployment/coredns", "containers: [{name: coredns, image: 'own/dns:1', resources: {requests: {cpu: 2}}}]"),
		podPatch("Deployment/coredns", "nodeSelector: {pool: system}, tolerations: [{key: own}], priorityClassName: own"),
		patchOf("Deployment/coredns", "spec: {template: {metadata: {labels: {team: net}}}}"),
	}
	objects := rendered(t, config.AddonDNS, c)
	set := find(t, objects, "DaemonSet/coredns-node")
	pod := podIn(t, set)
	if first := pod.Containers[0]; first.Image != "own/dns:1" || first.Resources.Requests.Cpu().String() != "10m" ||
		pod.NodeSelector["pool"] != "system" || pod.Tolerations[0].Key != "own" || pod.PriorityClassName != "own" {
		t.Errorf("with patches: %+v", pod)
	}
	if got := podIn(t, find(t, objects, "Deployment/coredns")).Containers[0].Resources.Requests.Cpu().String(); got != "2" {
		t.Errorf("the Deployment requests %s", got)
	}
	checksum := []string{"spec", "template", "metadata", "annotations", checksumAnnotation}
	if field(set, "spec", "template", "metadata", "labels", "team") != "net" || field(set, checksum...) == field(plain, checksum...) {
		t.Errorf("it lacks the label, or keeps its pods with another Corefile: %v", set)
	}
	expectSaid(t, c, "valid patches", "")
	c.Addons.DNS.Patches = []config.Patch{podPatch("DaemonSet/coredns-node", "containers: [{name: coredns, resources: {limits: {memory: 1Mi}}}]")}
	expectSaid(t, c, "a faulty patch", `fault addons.dns.patches\[0\].patch: does not leave a valid DaemonSet`)
	c.NodeFailover = "off"
	expectSaid(t, c, "no DaemonSet", "warning addons.dns.patches: those of the DaemonSet coredns-node have no effect")
}

func TestAPodThatCannotRunOnEveryNodeIsNotCopied(t *testing.T) {
	const id, apart = "Deployment/coredns", "[{topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {k8s-app: kube-dns}}}]"
	for p, why := range map[config.Patch]string{
		patchOf(id, "spec: {replicas: 0}"): "no replicas",
		podPatch(id, "nodeName: w1"):       "a nodeName",
		podPatch(id, "hostNetwork: true"):  "ports on the host",
		podPatch(id, "containers: [{name: coredns, ports: [{containerPort: 9153, hostPort: 9153}]}]"):            "ports on the host",
		podPatch(id, "volumes: [{name: zones, persistentVolumeClaim: {claimName: zones}}]"):                      "a PersistentVolumeClaim",
		podPatch(id, "affinity: {podAntiAffinity: {requiredDuringSchedulingIgnoredDuringExecution: "+apart+"}}"): "a required podAntiAffinity",
	} {
		c := cluster(t, traffic)
		c.Addons.DNS.Patches = []config.Patch{p}
		if indexOf(rendered(t, config.AddonDNS, c), nodeDNS) >= 0 {
			t.Errorf("%s: there is a DaemonSet", p.Patch)
		}
		expectSaid(t, c, p.Patch, "warning addons.dns.patches: with "+why+", CoreDNS cannot run on every node")
	}
}

func TestAFaultOfTheDeploymentIsNamedOnce(t *testing.T) {
	c := cluster(t, traffic+"addons: {dns: {replicas: 3, plugins: log}}")
	c.Addons.DNS.Patches = []config.Patch{podPatch("Deployment/coredns", "containers: [{name: coredns, resources: {limits: {memory: 1Mi}}}]")}
	expectSaid(t, c, "a low limit", `fault addons.dns.patches\[0\].patch: does not leave a valid Deployment`)
	c.Addons.DNS.Patches = []config.Patch{patchOf("Deployment/coredns", "spec: {template: null}")}
	expectSaid(t, c, "no pod", `fault addons.dns.patches\[0\].patch: does not leave a valid Deployment`)
}
