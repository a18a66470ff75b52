package worker

import (
	"context"
	"net/http"
	"slices"

	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/internal/kube/drain"
)

// flannelIsStale reports whether flannel has told the other nodes an address that this machine no longer has.
func (n node) flannelIsStale(own []ownAddress) bool {
	return slices.ContainsFunc([]string{"public-ip", "public-ipv6"}, func(name string) bool {
		const prefix = "flannel.alpha.coreos.com/"
		notes := n.Annotations
		chosen := notes[prefix+name+"-overwrite"] != "" || notes[prefix+"node-"+name] != "" // by the user, as behind NAT
		return notes[prefix+name] != "" && !chosen && !has(own, notes[prefix+name])
	})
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
	pods, err := drain.Pods(ctx, api, r.record.Node)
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
