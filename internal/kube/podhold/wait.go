package podhold

import (
	"maps"
	"slices"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
)

// Node is what is known of a node's pods.
type Node struct {
	Lost     bool         // Kubernetes has stopped hearing from it
	Answered bool         // its kubelet has told Running
	Running  []corev1.Pod // with only their namespaces, names and UIDs
}

// Cluster is what decides whether a held pod may start.
type Cluster struct {
	Nodes map[string]Node
	Pods  map[string]bool // NAMESPACE/NAME of all pods that etcd has
}

// Waits says why the held pod p must not start yet; empty: it may, or it runs already. Another node that is lost
// holds up nobody, since it may be gone for good.
func (c Cluster) Waits(p *corev1.Pod) string {
	own := c.Nodes[p.Spec.NodeName]
	if !own.Answered {
		return p.Spec.NodeName + " has not said what it runs"
	}
	if slices.ContainsFunc(own.Running, func(r corev1.Pod) bool { return r.UID == p.UID }) {
		return ""
	}
	for _, name := range slices.Sorted(maps.Keys(c.Nodes)) {
		node := c.Nodes[name]
		if !node.Answered && !node.Lost {
			return name + " has not said what it runs"
		}
		if i := slices.IndexFunc(node.Running, func(r corev1.Pod) bool { return c.succeeds(&r, p) }); i >= 0 {
			return name + " still runs another pod in its place, " + node.Running[i].Name
		}
	}
	return ""
}

// SuccessorOn names a node that runs another pod in p's place; empty: none has said so.
func (c Cluster) SuccessorOn(p *corev1.Pod) string {
	for _, name := range slices.Sorted(maps.Keys(c.Nodes)) {
		if slices.ContainsFunc(c.Nodes[name].Running, func(r corev1.Pod) bool { return c.succeeds(&r, p) }) {
			return name
		}
	}
	return ""
}

// succeeds reports whether a running pod may have replaced p: it has p's name, or is unknown and named like p's siblings.
func (c Cluster) succeeds(running, p *corev1.Pod) bool {
	if running.Namespace != p.Namespace {
		return false
	}
	if running.Name == p.Name {
		return running.UID != p.UID
	}
	stem := p.GenerateName
	if hash := p.Labels[appsv1.DefaultDeploymentUniqueLabelKey]; hash != "" { // a rollout has changed that
		stem = strings.TrimSuffix(stem, hash+"-")
	}
	return stem != "" && strings.HasPrefix(running.Name, stem) && !c.Pods[running.Namespace+"/"+running.Name]
}
