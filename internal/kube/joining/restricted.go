package joining

import (
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/internal/kube/conditions"
)

// Node is a Node that may ask to be deleted.
type Node corev1.Node

// Restrictions lists what n carries that a node cannot remove from itself, according to Kubernetes'
// admission plugin NodeRestriction. A node that is deleted registers again without all that.
func (n Node) Restrictions() (found []string) {
	for _, t := range n.Spec.Taints {
		if !slices.Contains(conditionTaints, t.Key) {
			found = append(found, "taint "+t.Key)
		}
	}
	for _, key := range slices.Sorted(maps.Keys(n.Labels)) {
		if restricted(key) {
			found = append(found, "label "+key)
		}
	}
	for _, o := range n.OwnerReferences {
		found = append(found, "owner "+o.Kind+" "+o.Name)
	}
	return found
}

// conditionTaints are set and removed by Kubernetes or a cloud controller, according to what the node itself reports.
var conditionTaints = []string{
	corev1.TaintNodeNotReady, corev1.TaintNodeUnreachable, corev1.TaintNodeUnschedulable, corev1.TaintNodeNetworkUnavailable,
	corev1.TaintNodeMemoryPressure, corev1.TaintNodeDiskPressure, corev1.TaintNodePIDPressure, conditions.TaintUninitialized,
}

// kubeletLabels are the labels in Kubernetes' own domains that a node may change, besides those in
// node.kubernetes.io and kubelet.kubernetes.io.
var kubeletLabels = []string{
	"kubernetes.io/hostname", "kubernetes.io/os", "kubernetes.io/arch",
	"topology.kubernetes.io/zone", "topology.kubernetes.io/region",
	"beta.kubernetes.io/os", "beta.kubernetes.io/arch", "beta.kubernetes.io/instance-type",
	"failure-domain.beta.kubernetes.io/zone", "failure-domain.beta.kubernetes.io/region",
}

func restricted(label string) bool {
	domain, _, qualified := strings.Cut(label, "/")
	in := func(parent string) bool { return strings.HasSuffix("."+domain, "."+parent) }
	reserved := in("kubernetes.io") || in("k8s.io")
	return qualified && reserved && !in("node.kubernetes.io") && !in("kubelet.kubernetes.io") && !slices.Contains(kubeletLabels, label)
}
