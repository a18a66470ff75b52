package worker

import (
	"context"
	"net/http"
	"net/netip"
	"slices"

	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/internal/kube/drain"
)

// flannelPrefix begins flannel's annotations of a Node.
const flannelPrefix = "flannel.alpha.coreos.com/"

// flannelIsStale reports whether flannel has told the other nodes an address that this machine no longer has.
func (n node) flannelIsStale(own []ownAddress) bool {
	return slices.ContainsFunc([]string{"public-ip", "public-ipv6"}, func(name string) bool {
		notes := n.Annotations
		chosen := notes[flannelPrefix+name+"-overwrite"] != "" || notes[flannelPrefix+"node-"+name] != "" // by the user, as behind NAT
		return notes[flannelPrefix+name] != "" && !chosen && !has(own, notes[flannelPrefix+name])
	})
}

// flannelHasStrayed reports whether flannel sends from another address than it has announced, which the other nodes' filters drop.
// When it replaces a deleted device, it takes the interface's first address, such as a virtual IP.
func (n node) flannelHasStrayed(sources []netip.Addr) bool {
	return slices.ContainsFunc([]string{"public-ip", "public-ipv6"}, func(name string) bool {
		announced, _ := netip.ParseAddr(n.Annotations[flannelPrefix+name])
		behindNAT := n.Annotations[flannelPrefix+name+"-overwrite"] != ""
		sends := slices.ContainsFunc(sources, func(a netip.Addr) bool { return a.BitLen() == announced.BitLen() })
		return sends && !behindNAT && !slices.Contains(sources, announced)
	})
}

// restartStrayFlannel deletes the node's pod of the built-in network if flannelHasStrayed.
func restartStrayFlannel(ctx context.Context, api *apiclient.Client, name string, sources []netip.Addr) error {
	if len(sources) == 0 {
		return nil
	}
	var n node
	if err := api.Get(ctx, apiclient.Nodes, name, &n); err != nil || !n.flannelHasStrayed(sources) {
		return apiclient.Ignore(err, http.StatusNotFound)
	}
	return restartFlannel(ctx, api, name)
}

// has reports whether address is among own.
func has(own []ownAddress, address string) bool {
	return slices.ContainsFunc(own, func(a ownAddress) bool { return a.Addr().String() == address })
}

// restartStaleFlannel deletes this node's pod of the built-in network if the node's address has changed: it reads
// that only when it starts.
func (r *run) restartStaleFlannel(ctx context.Context) error {
	who, err := asNode(r.cfg.Layout)
	if err != nil || r.settings == nil || !r.settings.Network {
		return nil //nolint:nilerr // a new node has no pods
	}
	api, _, err := who.ask(ctx)
	if err != nil {
		return err
	}
	defer api.Close()
	ctx, cancel := context.WithTimeout(ctx, removedWithin)
	defer cancel()
	n, own, err := r.lookUp(ctx, api)
	if err != nil || !n.flannelIsStale(own) {
		return err
	}
	return restartFlannel(ctx, api, r.record.Node)
}

func restartFlannel(ctx context.Context, api *apiclient.Client, node string) error {
	pods, err := drain.Pods(ctx, api, node)
	if err != nil {
		return err
	}
	for _, p := range pods {
		if p.DaemonSet() != "kube-system/flannel" {
			continue
		}
		err := api.Delete(ctx, apiclient.Pods.System(), p.Name)
		if err != nil && !apiclient.Is(err, http.StatusNotFound) {
			return err
		}
	}
	return nil
}
