package drain

import (
	"context"
	"fmt"
	"net/http"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/internal/kube/apiclient"
)

// Node has the fields of a Node that matter here. A list of whole ones would be many times as large.
type Node struct {
	Metadata struct{ Name string }
	Spec     struct {
		Unschedulable bool
		Taints        []Taint
	}
	Status struct {
		Conditions []Condition
		NodeInfo   struct{ BootID string }
		Addresses  []Address

		VolumesInUse    []string
		VolumesAttached []struct{ Name string }
	}
}

// Address is one of a node.
type Address struct{ Address string }

// Taint keeps pods away from a node.
type Taint struct{ Key, Value, Effect string }

// Nodes lists all nodes. A node's own credentials do not permit that.
func Nodes(ctx context.Context, api *apiclient.Client) ([]Node, error) {
	return apiclient.List[Node](ctx, api, apiclient.Nodes, nil)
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

// Heartbeat returns a text that changes whenever the node's kubelet renews its lease; empty: it has no lease.
func Heartbeat(ctx context.Context, api *apiclient.Client, name string) (string, error) {
	var lease struct{ Spec struct{ RenewTime string } }
	err := api.Get(ctx, apiclient.Leases.In(corev1.NamespaceNodeLease), name, &lease)
	if err != nil && !apiclient.Is(err, http.StatusNotFound) {
		return "", fmt.Errorf("ask for the lease of node %s: %w", name, err)
	}
	return lease.Spec.RenewTime, nil
}

// Ready reports whether the node is ready.
func (n Node) Ready() bool { return ready(n.Status.Conditions) }

// Volumes returns the volumes that the node's kubelet still uses, or that are still attached to it.
func (n Node) Volumes() []string {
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
		!slices.ContainsFunc(n.Spec.Taints, func(t Taint) bool { return t.Effect != "PreferNoSchedule" && !p.tolerates(t) })
}
