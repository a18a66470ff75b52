package joining

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/internal/kube/apiclient"
)

// LeftLabel is the label with which a node asks to be deleted, since it may not do that itself.
const LeftLabel = "hactl/left"

// RemoveLeft deletes nodes that ask for it, until the time lasting has passed, and calls gone for
// each. Several masters can call it at the same time. Nodes with Restrictions are left to an
// administrator.
func RemoveLeft(ctx context.Context, api *apiclient.Client, lasting time.Duration, gone func(name string)) error {
	return watchNodes(ctx, api, LeftLabel+"=true", lasting, func(ctx context.Context, n Node) error {
		if len(n.Restrictions()) > 0 {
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

// watchNodes calls each for the nodes that match a label selector, and again when they change, until the
// time lasting has passed.
func watchNodes(ctx context.Context, api *apiclient.Client, selector string, lasting time.Duration, each func(context.Context, Node) error) error {
	ctx, cancel := context.WithTimeout(ctx, lasting+10*time.Second) // in case the connection is dead
	defer cancel()
	query := url.Values{"watch": {"true"}, "labelSelector": {selector}, "timeoutSeconds": {fmt.Sprint(int(lasting.Seconds()))}}
	return api.Watch(ctx, apiclient.Nodes.With(query.Encode()), func(kind string, raw json.RawMessage) error {
		var n Node
		if err := json.Unmarshal(raw, &n); err != nil || kind == "DELETED" {
			return err
		}
		return each(ctx, n)
	})
}
