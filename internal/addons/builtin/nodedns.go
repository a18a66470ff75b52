package builtin

import (
	"reflect"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/hactl/hactl/internal/config"
)

// nodeDNS is the DaemonSet that answers the pods of its own node, and dnsServers is the Deployment whose pod it copies.
var (
	nodeDNS    = config.PatchTarget{Kind: "DaemonSet", Name: "coredns-node"}
	dnsServers = config.PatchTarget{Kind: "Deployment", Name: "coredns"}
)

// wantsNodeDNS reports whether every node runs CoreDNS. Before 1.34, and without the feature gate, the API server
// refuses the trafficDistribution that keeps lookups on their node.
func wantsNodeDNS(c *config.Cluster) bool {
	wanted := c.Failover() != config.FailoverOff
	if set := c.Addons.DNS.EveryNode; set != nil {
		wanted = *set
	}
	return wanted && c.Kubernetes.Minor() >= 34 &&
		!strings.Contains(c.APIServer.ExtraArgs["feature-gates"], "PreferSameTrafficDistribution=false")
}

func indexOf(objects []*unstructured.Unstructured, t config.PatchTarget) int {
	return slices.IndexFunc(objects, func(o *unstructured.Unstructured) bool { return o.GetKind() == t.Kind && o.GetName() == t.Name })
}

// completeNodeDNS gives nodeDNS the pod of the patched Deployment, so that patches which name the Deployment reach
// every CoreDNS. It drops nodeDNS, which is the last object, if that pod cannot run on every node. before has
// the objects without patches.
func completeNodeDNS(before, objects []*unstructured.Unstructured) ([]*unstructured.Unstructured, error) {
	last, i := indexOf(objects, nodeDNS), indexOf(objects, dnsServers)
	if last < 0 {
		return objects, nil
	}
	if whyNotOnEveryNode(objects[i]) != "" {
		return objects[:last], nil
	}
	set := objects[last].DeepCopy()
	template := func(o *unstructured.Unstructured, path ...string) map[string]any {
		m, _, _ := unstructured.NestedMap(o.Object, append([]string{"spec", "template"}, path...)...)
		return m
	}
	pod, was, own := template(objects[i], "spec"), template(before[i], "spec"), template(set, "spec")
	if pod == nil {
		return objects[:last], nil
	}
	delete(pod, "topologySpreadConstraints")
	for field, value := range own {
		if reflect.DeepEqual(pod[field], was[field]) { // a patched field wins
			pod[field] = value
		}
	}
	whole := template(objects[i])
	whole["spec"] = pod
	for label, value := range template(set, "metadata", "labels") {
		if err := unstructured.SetNestedField(whole, value, "metadata", "labels", label); err != nil {
			return nil, err
		}
	}
	objects[last] = set
	return objects, unstructured.SetNestedMap(set.Object, whole, "spec", "template")
}

// whyNotOnEveryNode returns what keeps a copy of a Deployment's pod from running on every node, beside
// the Deployment's own pods; empty: nothing.
func whyNotOnEveryNode(o *unstructured.Unstructured) string {
	pod, _ := podOf(o) // patched has checked it
	replicas, set, _ := unstructured.NestedInt64(o.Object, "spec", "replicas")
	switch a := pod.Affinity; {
	case set && replicas == 0:
		return "no replicas"
	case pod.NodeName != "":
		return "a nodeName"
	case a != nil && a.PodAntiAffinity != nil && len(a.PodAntiAffinity.RequiredDuringSchedulingIgnoredDuringExecution) > 0:
		return "a required podAntiAffinity"
	case pod.HostNetwork || slices.ContainsFunc(pod.Containers, hasHostPort):
		return "ports on the host"
	case slices.ContainsFunc(pod.Volumes, func(v corev1.Volume) bool { return v.PersistentVolumeClaim != nil }):
		return "a PersistentVolumeClaim"
	}
	return ""
}

func hasHostPort(c corev1.Container) bool {
	return slices.ContainsFunc(c.Ports, func(p corev1.ContainerPort) bool { return p.HostPort != 0 })
}
