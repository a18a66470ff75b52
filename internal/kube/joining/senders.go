package joining

import (
	"context"
	"encoding/json"
	"maps"
	"net/http"
	"net/netip"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/watch"

	"github.com/hactl/hactl/internal/kube/apiclient"
)

// KeySenders is the key in ConfigMap of the nodes' addresses that flannel does not announce, as a list in JSON. A node
// that announces the address of its NAT still sends VXLAN from its own to the nodes behind that NAT, and they may not read its Node.
const KeySenders = "vxlan-senders.json"

// addressedNode is a Node without most of its bulk.
type addressedNode struct {
	metav1.PartialObjectMetadata
	Status struct{ Addresses []corev1.NodeAddress }
}

// unannounced returns the node's internal addresses for whose family flannel announces another.
func (n *addressedNode) unannounced() (all []netip.Addr) {
	for _, name := range []string{"public-ip", "public-ipv6"} {
		announced, _ := netip.ParseAddr(n.Annotations["flannel.alpha.coreos.com/"+name])
		for _, a := range n.Status.Addresses {
			own, _ := netip.ParseAddr(a.Address)
			if a.Type == corev1.NodeInternalIP && own.BitLen() == announced.BitLen() && own != announced {
				all = append(all, own)
			}
		}
	}
	return all
}

// PublishSenders keeps KeySenders up to date, until ctx ends or the Nodes must be listed again. All masters can call it.
func PublishSenders(ctx context.Context, api *apiclient.Client) error {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	senders := map[string][]netip.Addr{}
	write := func() {
		all := slices.Concat(slices.Collect(maps.Values(senders))...)
		slices.SortFunc(all, netip.Addr.Compare)
		text, _ := json.Marshal(append([]netip.Addr{}, all...))
		err := api.Patch(ctx, configMaps, ConfigMap, object{"data": object{KeySenders: string(text)}})
		if err = apiclient.Ignore(err, http.StatusNotFound); err != nil { // a new cluster has no such nodes
			fail(err)
		}
	}
	err := apiclient.ListAndWatch(ctx, api, apiclient.Nodes, func(_ string, all []*addressedNode) {
		for _, n := range all {
			senders[n.Name] = n.unannounced()
		}
		write()
	}, func(kind watch.EventType, n *addressedNode) {
		before := senders[n.Name]
		senders[n.Name] = n.unannounced()
		if kind == watch.Deleted {
			delete(senders, n.Name)
		}
		if !slices.Equal(before, senders[n.Name]) {
			write()
		}
	})
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}
