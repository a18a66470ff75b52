package apiclient

import (
	"context"
	"fmt"
	"net/http"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// Table returns the rows that `kubectl get -o wide` shows for the objects of r, each by the names of
// the columns. They are a small part of the objects' size.
func (c *Client) Table(ctx context.Context, r Resource) ([]map[string]string, error) {
	var t metav1.Table
	if err := newClient(c.server, c.connections, asTable{c.via}).Do(ctx, http.MethodGet, r.With("includeObject=None"), nil, &t); err != nil {
		return nil, err
	}
	if t.Kind != "Table" {
		return nil, fmt.Errorf("%s: got a %q instead of a table", r, t.Kind)
	}
	rows := make([]map[string]string, len(t.Rows))
	for i, row := range t.Rows {
		rows[i] = map[string]string{}
		for k, cell := range row.Cells[:min(len(row.Cells), len(t.ColumnDefinitions))] {
			rows[i][t.ColumnDefinitions[k].Name] = fmt.Sprint(cell)
		}
	}
	return rows, nil
}

type asTable struct{ next http.RoundTripper }

func (t asTable) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.Header.Set("Accept", "application/json;as=Table;v=v1;g=meta.k8s.io")
	return t.next.RoundTrip(r)
}
