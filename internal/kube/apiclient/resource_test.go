package apiclient

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/test/must"
)

func TestRequestsForObjects(t *testing.T) {
	var got []string
	c := serve(t, func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		got = append(got, strings.TrimSpace(fmt.Sprintln(r.Method, r.URL, string(body))))
	})
	ctx := t.Context()
	for _, err := range []error{
		c.Get(ctx, Roles.System(), "hactl:a?b", nil),
		c.Create(ctx, ConfigMaps.In("a"), Named("b"), nil),
		c.Patch(ctx, Nodes, "w1", map[string]any{"spec": map[string]bool{"unschedulable": false}}),
		c.Delete(ctx, Nodes, "w1"),
		c.DeleteIf(ctx, Nodes, "w1", metav1.Preconditions{ResourceVersion: new("7")}),
		c.ForceDelete(ctx, Pods.In("a"), "b"),
	} {
		must.Do(t, err)
	}
	const want = `GET /apis/rbac.authorization.k8s.io/v1/namespaces/kube-system/roles/hactl:a%3Fb
POST /api/v1/namespaces/a/configmaps {"metadata":{"name":"b"}}
PATCH /api/v1/nodes/w1 {"spec":{"unschedulable":false}}
DELETE /api/v1/nodes/w1
DELETE /api/v1/nodes/w1 {"kind":"DeleteOptions","apiVersion":"v1","preconditions":{"resourceVersion":"7"}}
DELETE /api/v1/namespaces/a/pods/b?gracePeriodSeconds=0`
	if got := strings.Join(got, "\n"); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}
