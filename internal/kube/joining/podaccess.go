package joining

import (
	"context"
	"net/http"
	"net/url"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/internal/kube/apiclient"
)

// PodAccessLabel is the label with which a node says that its unit hactl-pods does not work.
const PodAccessLabel = "hactl/pod-access-failed"

// TellPodAccess sets or removes a node's PodAccessLabel. It only writes a change.
func TellPodAccess(ctx context.Context, api *apiclient.Client, node string, failed bool) error {
	var n metav1.PartialObjectMetadata
	err := api.Get(ctx, apiclient.Nodes, node, &n)
	if _, labeled := n.Labels[PodAccessLabel]; err == nil && labeled != failed {
		labels := object{PodAccessLabel: nil}
		if failed {
			labels[PodAccessLabel] = "true"
		}
		err = api.Patch(ctx, apiclient.Nodes, node, object{"metadata": object{"labels": labels}})
	}
	return apiclient.Ignore(err, http.StatusNotFound)
}

// WithoutPodAccess returns the first few nodes that have PodAccessLabel.
func WithoutPodAccess(ctx context.Context, api *apiclient.Client) (names []string, err error) {
	var list metav1.PartialObjectMetadataList
	err = api.Do(ctx, http.MethodGet, apiclient.Nodes.With("limit=5&labelSelector="+url.QueryEscape(PodAccessLabel)), nil, &list)
	for _, n := range list.Items {
		names = append(names, n.Name)
	}
	return names, err
}
