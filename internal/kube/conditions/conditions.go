// Package conditions reads the status of pods and nodes.
package conditions

import (
	"net"
	"slices"

	corev1 "k8s.io/api/core/v1"
)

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

// TaintUninitialized is on a new node until a cloud controller has described it.
const TaintUninitialized = "node.cloudprovider.kubernetes.io/uninitialized"

// Uninitialized reports whether a node has that taint.
func Uninitialized(n *corev1.Node) bool {
	return slices.ContainsFunc(n.Spec.Taints, func(t corev1.Taint) bool { return t.Key == TaintUninitialized })
}

// NodeAddress returns the IP address at which API servers reach a node; empty: it has none. A cloud may call all of them external.
func NodeAddress(n *corev1.Node) string {
	for _, kind := range []corev1.NodeAddressType{corev1.NodeInternalIP, corev1.NodeExternalIP} {
		for _, a := range n.Status.Addresses {
			if a.Type == kind && net.ParseIP(a.Address) != nil {
				return a.Address
			}
		}
	}
	return ""
}

// IsName reports whether a node's address is of a type for names.
func IsName(a corev1.NodeAddress) bool {
	return a.Type == corev1.NodeHostName || a.Type == corev1.NodeInternalDNS || a.Type == corev1.NodeExternalDNS
}

// PodFinished reports whether a pod has ended for good.
func PodFinished(p *corev1.Pod) bool {
	return p.Status.Phase == corev1.PodSucceeded || p.Status.Phase == corev1.PodFailed
}
