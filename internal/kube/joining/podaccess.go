package joining

import (
	"context"
	"net/http"
	"net/url"

	"github.com/hactl/hactl/internal/kube/apiclient"
)

// PodAccessLabel is the label with which a node says that its unit hactl-pods does not work.
const PodAccessLabel = "hactl/pod-access-failed"

// TellPodAccess sets or removes a node's PodAccessLabel. It only writes a change.
func TellPodAccess(ctx context.Context, api *apiclient.Client, node string, failed bool) error {
	path := nodes + "/" + url.PathEscape(node)
	var n Node
	err := api.Do(ctx, http.MethodGet, path, nil, &n)
	if _, labeled := n.Metadata.Labels[PodAccessLabel]; err == nil && labeled != failed {
		labels := object{PodAccessLabel: nil}
		if failed {
			labels[PodAccessLabel] = "true"
		}
		err = api.Write(ctx, http.MethodPatch, path, object{"metadata": object{"labels": labels}}, nil)
	}
	if apiclient.Is(err, http.StatusNotFound) {
		return nil
	}
	return err
}

// WithoutPodAccess returns the first few nodes that have PodAccessLabel.
func WithoutPodAccess(ctx context.Context, api *apiclient.Client) (names []string, err error) {
	var list struct{ Items []Node }
	err = api.Do(ctx, http.MethodGet, nodes+"?limit=5&labelSelector="+url.QueryEscape(PodAccessLabel), nil, &list)
	for _, n := range list.Items {
		names = append(names, n.Metadata.Name)
	}
	return names, err
}
