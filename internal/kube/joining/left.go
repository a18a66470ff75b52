package joining

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"time"

	"github.com/hactl/hactl/internal/kube/apiclient"
)

// LeftLabel is the label with which a node asks to be deleted, since it may not do that itself.
const LeftLabel = "hactl/left"

const nodes = "/api/v1/nodes"

// RemoveLeft deletes nodes that ask for it, until the time lasting has passed, and calls gone for
// each. Several masters can call it at the same time. Nodes with Restrictions are left to an
// administrator.
func RemoveLeft(ctx context.Context, api *apiclient.Client, lasting time.Duration, gone func(name string)) error {
	return watchNodes(ctx, api, LeftLabel+"=true", lasting, func(ctx context.Context, n Node) error {
		if len(n.Restrictions()) > 0 {
			return nil
		}
		// But not a node that has changed, or joined again, since: its next event decides.
		same := object{"apiVersion": "v1", "kind": "DeleteOptions", "preconditions": object{"uid": n.Metadata.UID, "resourceVersion": n.Metadata.ResourceVersion}}
		err := api.Write(ctx, http.MethodDelete, nodes+"/"+url.PathEscape(n.Metadata.Name), same, nil)
		switch {
		case apiclient.Is(err, http.StatusConflict) || apiclient.Is(err, http.StatusNotFound):
		case err != nil:
			return fmt.Errorf("delete node %s, which left: %w", n.Metadata.Name, err)
		default:
			gone(n.Metadata.Name)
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
	return api.Watch(ctx, nodes+"?"+query.Encode(), func(kind string, raw json.RawMessage) error {
		var n Node
		if err := json.Unmarshal(raw, &n); err != nil || kind == "DELETED" {
			return err
		}
		return each(ctx, n)
	})
}
