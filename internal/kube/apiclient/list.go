package apiclient

import (
	"context"
	"maps"
	"net/http"
	"net/url"
	"strconv"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// pageSize limits the memory that a list needs: only one page is held whole at a time, and a
// node with GPU labels has 42 KB.
const pageSize = 100

// OnNode is the query for a node's pods.
func OnNode(name string) url.Values { return url.Values{"fieldSelector": {"spec.nodeName=" + name}} }

// List returns all objects of r that match the query, whatever their number and size.
func List[T any](ctx context.Context, c *Client, r Resource, query url.Values) ([]T, error) {
	return ListTrimmed(ctx, c, r, query, func(o T) T { return o })
}

// ListTrimmed is List for whatever grows with the cluster. Of each object, it only keeps what trim returns.
func ListTrimmed[T, U any](ctx context.Context, c *Client, r Resource, query url.Values, trim func(T) U) ([]U, error) {
	all, _, err := list(ctx, c, r, query, trim)
	if Is(err, http.StatusGone) { // etcd was compacted between two pages
		all, _, err = list(ctx, c, r, query, trim)
	}
	return all, err
}

// list also returns the resource version of the list.
func list[T, U any](ctx context.Context, c *Client, r Resource, query url.Values, trim func(T) U) (all []U, version string, err error) {
	q := url.Values{"limit": {strconv.Itoa(pageSize)}}
	maps.Copy(q, query)
	for {
		var page struct {
			Metadata metav1.ListMeta
			Items    []T
		}
		if err := c.Do(ctx, http.MethodGet, r.With(q.Encode()), nil, &page); err != nil {
			return nil, "", err
		}
		for _, item := range page.Items {
			all = append(all, trim(item))
		}
		if page.Metadata.Continue == "" {
			return all, page.Metadata.ResourceVersion, nil
		}
		q.Set("continue", page.Metadata.Continue)
	}
}
