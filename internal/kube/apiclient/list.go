package apiclient

import (
	"context"
	"encoding/json"
	"maps"
	"net/http"
	"net/url"
	"strconv"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/tools/pager"
)

// pageSize limits the memory that a list needs: only two pages are held as JSON at a time, and a
// node with GPU labels has 42 KB.
const pageSize = 100

// List returns all objects of r that match the query, whatever their number and size. For nodes, pods and
// whatever else grows with the cluster, T should have only the fields that are needed.
func List[T any](ctx context.Context, c *Client, r Resource, query url.Values) ([]T, error) {
	all, _, err := list[T](ctx, c, string(r), query)
	if Is(err, http.StatusGone) { // etcd was compacted between two pages
		all, _, err = list[T](ctx, c, string(r), query)
	}
	return all, err
}

// list also returns the resource version of the list.
func list[T any](ctx context.Context, c *Client, path string, query url.Values) ([]T, string, error) {
	var all []T
	var version string
	pages := pager.ListPager{PageSize: pageSize, PageFn: func(ctx context.Context, o metav1.ListOptions) (runtime.Object, error) {
		q := url.Values{"limit": {strconv.FormatInt(o.Limit, 10)}}
		if o.Continue != "" {
			q.Set("continue", o.Continue)
		}
		maps.Copy(q, query)
		page := &metav1.List{}
		err := c.Do(ctx, http.MethodGet, path+"?"+q.Encode(), nil, page)
		version = page.ResourceVersion
		for i, item := range page.Items {
			page.Items[i].Object = &runtime.Unknown{Raw: item.Raw} // the pager only passes objects on
		}
		return page, err
	}}
	err := pages.EachListItem(ctx, metav1.ListOptions{}, func(o runtime.Object) error {
		var item T
		err := json.Unmarshal(o.(*runtime.Unknown).Raw, &item)
		all = append(all, item)
		return err
	})
	if err != nil {
		return nil, "", err
	}
	return all, version, nil
}
