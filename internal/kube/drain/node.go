package drain

import (
	"context"
	"fmt"
	"net/http"
	"slices"

	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/internal/kube/conditions"
)

// Node is a node that is drained, or may take the pods of one.
type Node corev1.Node

// Nodes lists all nodes, with their names, specs, conditions and addresses. A node's own credentials do not permit that.
func Nodes(ctx context.Context, api *apiclient.Client) ([]Node, error) {
	return apiclient.ListTrimmed(ctx, api, apiclient.Nodes, nil, func(n Node) Node {
		return Node{Name: n.Name, Spec: n.Spec,
			Status: corev1.NodeStatus{Conditions: n.Status.Conditions, Addresses: n.Status.Addresses}}
	})
}

// Find returns the node with that name; nil: there is none.
func Find(ctx context.Context, api *apiclient.Client, name string) (*Node, error) {
	var n Node
	switch err := api.Get(ctx, apiclient.Nodes, name, &n); {
	case apiclient.Is(err, http.StatusNotFound):
		return nil, nil
	case err != nil:
		return nil, fmt.Errorf("ask for node %s: %w", name, err)
	}
	return &n, nil
}

// Cordon keeps new pods away from a node, or ends that.
func Cordon(ctx context.Context, api *apiclient.Client, name string, on bool) error {
	return api.Patch(ctx, apiclient.Nodes, name, object{"spec": object{"unschedulable": on}})
}

// Heartbeat returns when the node's kubelet has last renewed its lease; nil: it has no lease.
func Heartbeat(ctx context.Context, api *apiclient.Client, name string) (*metav1.MicroTime, error) {
	var lease coordinationv1.Lease
	err := api.Get(ctx, apiclient.Leases.In(corev1.NamespaceNodeLease), name, &lease)
	if err != nil && !apiclient.Is(err, http.StatusNotFound) {
		return nil, fmt.Errorf("ask for the lease of node %s: %w", name, err)
	}
	return lease.Spec.RenewTime, nil
}

// Ready reports whether the node is ready.
func (n Node) Ready() bool { return conditions.NodeReady((*corev1.Node)(&n)) }

// Volumes returns the volumes that the node's kubelet still uses, or that are still attached to it.
func (n Node) Volumes() []corev1.UniqueVolumeName {
	names := slices.Clone(n.Status.VolumesInUse)
	for _, v := range n.Status.VolumesAttached {
		names = append(names, v.Name)
	}
	return slices.Compact(slices.Sorted(slices.Values(names)))
}

// Takes reports whether the node is ready, not cordoned, and has no taint that keeps p away. It does not
// consider resources, selectors, affinities or volumes.
func (n Node) Takes(p Pod) bool {
	return n.Ready() && !n.Spec.Unschedulable &&
		!slices.ContainsFunc(n.Spec.Taints, func(t corev1.Taint) bool { return t.Effect != corev1.TaintEffectPreferNoSchedule && !p.tolerates(t) })
}
