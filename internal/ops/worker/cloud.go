package worker

import (
	"context"
	"net/http"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/internal/kube/apiclient"
)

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
