package kubetasks

import (
	"context"
	"encoding/json"
	"log/slog"
	"maps"
	"net/http"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/kube"
	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/internal/kube/egress"
	"github.com/hactl/hactl/internal/kube/revoke"
)

// TunnelNodes tells this master's egress proxy, which has no rights in Kubernetes, whose tunnels to accept: those of the
// Nodes that are neither being deleted nor revoked. The last list stays in force while the API does not answer.
type TunnelNodes struct {
	Layout layout.Layout
	Logger *slog.Logger
}

// Run follows the Nodes until ctx ends.
func (t TunnelNodes) Run(ctx context.Context) error {
	repeat(ctx, time.Second, func(ctx context.Context) error {
		api, err := kube.API(t.Layout.Kubeconfig("super-admin"))
		if err != nil {
			return err
		}
		defer api.Close()
		round, cancel := context.WithTimeout(ctx, nodesEvery)
		defer cancel()
		if err := t.follow(round, api); round.Err() == nil {
			return err
		}
		return nil
	}, func(err error) { t.Logger.Warn("the nodes that may open tunnels could not be listed", "err", err) })
	return nil
}

// follow returns when its watch ends.
func (t TunnelNodes) follow(ctx context.Context, api *apiclient.Client) error {
	var before metav1.PartialObjectMetadataList // the watch begins before the list, so it misses no change
	if err := api.Do(ctx, http.MethodGet, apiclient.Nodes.With("limit=1"), nil, &before); err != nil {
		return err
	}
	listed, err := apiclient.List[metav1.PartialObjectMetadata](ctx, api, apiclient.Nodes, nil)
	if err != nil {
		return err
	}
	nodes := map[string]bool{}
	for _, n := range listed {
		nodes[n.Name] = n.DeletionTimestamp == nil
	}
	if err := t.write(ctx, api, nodes); err != nil {
		return err
	}
	return api.Watch(ctx, apiclient.Nodes.With("watch=1&resourceVersion="+before.ResourceVersion), func(kind string, object json.RawMessage) error {
		var n metav1.PartialObjectMetadata
		if err := json.Unmarshal(object, &n); err != nil {
			return err
		}
		exists := kind != "DELETED" && n.DeletionTimestamp == nil
		if nodes[n.Name] == exists {
			return nil
		}
		nodes[n.Name] = exists
		return t.write(ctx, api, nodes)
	})
}

// write needs no watch of the revocations, because each one ends with the deletion of its Node.
func (t TunnelNodes) write(ctx context.Context, api *apiclient.Client, exists map[string]bool) error {
	policies, err := apiclient.List[metav1.PartialObjectMetadata](ctx, api, apiclient.AdmissionPolicies, nil)
	if apiclient.Ignore(err, http.StatusNotFound) != nil { // without that API no node can be revoked
		return err
	}
	return egress.WriteNodes(t.Layout.TunnelNodesFile(), slices.DeleteFunc(slices.Sorted(maps.Keys(exists)), func(node string) bool {
		revoked := revoke.PolicyName(node)
		return !exists[node] || slices.ContainsFunc(policies, func(p metav1.PartialObjectMetadata) bool { return p.Name == revoked })
	}))
}
