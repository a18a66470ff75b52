// Package conditions reads the status of pods and nodes.
package conditions

import corev1 "k8s.io/api/core/v1"

// OfPod returns one of a pod's conditions; zero if it has none of that type.
func OfPod(p *corev1.Pod, kind corev1.PodConditionType) corev1.PodCondition {
	for _, c := range p.Status.Conditions {
		if c.Type == kind {
			return c
		}
	}
	return corev1.PodCondition{}
}

// OfNode returns one of a node's conditions; zero if it has none of that type.
func OfNode(n *corev1.Node, kind corev1.NodeConditionType) corev1.NodeCondition {
	for _, c := range n.Status.Conditions {
		if c.Type == kind {
			return c
		}
	}
	return corev1.NodeCondition{}
}

// PodReady reports whether a pod is ready.
func PodReady(p *corev1.Pod) bool { return OfPod(p, corev1.PodReady).Status == corev1.ConditionTrue }

// NodeReady reports whether a node is ready.
func NodeReady(n *corev1.Node) bool {
	return OfNode(n, corev1.NodeReady).Status == corev1.ConditionTrue
}

// PodFinished reports whether a pod has ended for good.
func PodFinished(p *corev1.Pod) bool {
	return p.Status.Phase == corev1.PodSucceeded || p.Status.Phase == corev1.PodFailed
}
