package joining

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/watch"

	"github.com/hactl/hactl/internal/kube/apiclient"
)

// LeftLabel is the label with which a node asks to be deleted, since it may not do that itself.
const LeftLabel = "hactl/left"

// RemoveLeft deletes nodes that ask for it, until the time lasting has passed, and calls gone for
// each. Several masters can call it at the same time. Nodes with Restrictions are left to an
// administrator.
func RemoveLeft(ctx context.Context, api *apiclient.Client, lasting time.Duration, gone func(name string)) error {
	return reconcile(ctx, api, apiclient.Nodes, url.Values{"labelSelector": {LeftLabel + "=true"}}, lasting, func(ctx context.Context, n corev1.Node) error {
		if len(Node(n).Restrictions()) > 0 {
			return nil
		}
		// But not a node that has changed, or joined again, since: its next event decides.
		err := api.DeleteIf(ctx, apiclient.Nodes, n.Name, metav1.Preconditions{UID: &n.UID, ResourceVersion: &n.ResourceVersion})
		switch {
		case apiclient.Is(err, http.StatusConflict, http.StatusNotFound):
		case err != nil:
			return fmt.Errorf("delete node %s, which left: %w", n.Name, err)
		default:
			gone(n.Name)
		}
		return nil
	})
}

// reconcile calls each for the objects that match the query, and again when they change, until the
// time lasting has passed.
func reconcile[T any, P apiclient.Object[T]](ctx context.Context, api *apiclient.Client, r apiclient.Resource, query url.Values,
	lasting time.Duration, each func(context.Context, T) error) error {
	ctx, cancel := context.WithTimeout(ctx, lasting+10*time.Second) // in case the connection is dead
	defer cancel()
	query.Set("timeoutSeconds", fmt.Sprint(int(lasting.Seconds())))
	return apiclient.Watch[T, P](ctx, api, r, query, func(kind watch.EventType, o *T) error {
		if kind == watch.Deleted {
			return nil
		}
		return each(ctx, *o)
	})
}
