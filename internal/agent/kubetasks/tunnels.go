package kubetasks

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/watch"

	"github.com/hactl/hactl/internal/config/layout"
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
	repeat(ctx, time.Second, maxBackoff, asAdmin(t.Layout, func(ctx context.Context, api *apiclient.Client) error {
		round, cancel := context.WithTimeout(ctx, nodesEvery)
		defer cancel()
		if err := t.follow(round, api); round.Err() == nil {
			return err
		}
		return nil
	}), func(err error) { t.Logger.Warn("the nodes that may open tunnels could not be listed", "err", err) })
	return nil
}

// follow returns when the Nodes must be listed again, or a write has failed.
func (t TunnelNodes) follow(ctx context.Context, api *apiclient.Client) error {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	nodes := map[string]bool{}
	write := func() {
		if err := t.write(ctx, api, nodes); err != nil {
			fail(err)
		}
	}
	err := apiclient.ListAndWatch(ctx, api, apiclient.Nodes, func(_ string, all []*metav1.PartialObjectMetadata) {
		for _, n := range all {
			nodes[n.Name] = n.DeletionTimestamp == nil
		}
		write()
	}, func(kind watch.EventType, n *metav1.PartialObjectMetadata) {
		if exists := kind != watch.Deleted && n.DeletionTimestamp == nil; nodes[n.Name] != exists {
			nodes[n.Name] = exists
			write()
		}
	})
	return cmp.Or(context.Cause(ctx), err)
}

// write needs no watch of the revocations, because each one ends with the deletion of its Node.
func (t TunnelNodes) write(ctx context.Context, api *apiclient.Client, exists map[string]bool) error {
	revoked, err := revoke.List(ctx, api)
	if err != nil {
		return err
	}
	return egress.WriteNodes(t.Layout.TunnelNodesFile(), slices.DeleteFunc(slices.Sorted(maps.Keys(exists)), func(node string) bool {
		return !exists[node] || revoke.Among(revoked, node)
	}))
}
