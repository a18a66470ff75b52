package worker

import (
	"context"
	"net/http"
	"net/url"

	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/internal/kube/drain"
)

// flannelIsStale reports whether flannel has told the other nodes another address than the node's first.
func (n node) flannelIsStale(addresses string) bool {
	own := parseAddresses(addresses)
	if len(own) == 0 {
		return false
	}
	key := "flannel.alpha.coreos.com/public-ip"
	if own[0].Is6() {
		key += "v6"
	}
	told := parseAddresses(n.Metadata.Annotations[key])
	return len(told) > 0 && told[0] != own[0]
}

// restartFlannel deletes this node's pod of the built-in network, which reads the node's address only when it starts.
func (r *run) restartFlannel(ctx context.Context, api *apiclient.Client) error {
	pods, err := drain.Pods(ctx, api, r.record.Node)
	if err != nil {
		return err
	}
	for _, p := range pods {
		if p.DaemonSet() != "kube-system/flannel" {
			continue
		}
		err := api.Write(ctx, http.MethodDelete, "/api/v1/namespaces/kube-system/pods/"+url.PathEscape(p.Metadata.Name), nil, nil)
		if err != nil && !apiclient.Is(err, http.StatusNotFound) {
			return err
		}
	}
	return nil
}
