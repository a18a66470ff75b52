package worker

import (
	"context"
	"net/http"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/internal/base/ondisk"
	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/internal/kube/drain"
	"github.com/hactl/hactl/internal/kube/joining"
)

// wasDeleted reports whether a node is known to be gone from a cluster with a cloud controller. That deletes a Node with the provider ID of a
// former instance, as after a restore. The pods must be gone, too: flannel's would keep the old subnet.
func wasDeleted(ctx context.Context, api *apiclient.Client, name string, s *joining.Settings) bool {
	if s == nil || !s.Cloud || !apiclient.Is(api.Get(ctx, apiclient.Nodes, name, nil), http.StatusNotFound) {
		return false
	}
	pods, err := drain.Pods(ctx, api, name)
	return err == nil && len(pods) == 0
}

// forgetSubnet keeps pods from starting in a deleted Node's subnet, before flannel has learned the new one.
func (r *run) forgetSubnet() error { return ondisk.Remove(r.cfg.Layout.Under(networkFile)) }

// readdress gives the node this machine's addresses if it has those of a former one, as after a restore. With a cloud
// controller, the kubelet leaves them, and that controller may need the node's pod network before it can correct them.
func (r *run) readdress(ctx context.Context, api *apiclient.Client, n node) error {
	if r.settings == nil || !r.settings.Cloud || len(n.Status.Addresses) == 0 {
		return nil
	}
	own, err := ownAddresses()
	if err != nil || slices.ContainsFunc(n.Status.Addresses, func(a corev1.NodeAddress) bool { return has(own, a.Address) }) {
		return err
	}
	var addresses []corev1.NodeAddress
	for _, a := range parseAddresses(r.addresses) {
		addresses = append(addresses, corev1.NodeAddress{Type: corev1.NodeInternalIP, Address: a.String()})
	}
	addresses = append(addresses, corev1.NodeAddress{Type: corev1.NodeHostName, Address: n.Name})
	return api.Write(ctx, http.MethodPatch, apiclient.Nodes.Named(n.Name)+"/status", object{"status": object{"addresses": addresses}}, nil)
}
