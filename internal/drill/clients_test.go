package drill

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/kube/apiclient"
)

// Only a namespace that a drill has certainly left behind is deleted.
func TestWhatIsLeftOfOtherDrills(t *testing.T) {
	past, future := time.Now().Add(-time.Minute).Format(time.RFC3339), time.Now().Add(time.Minute).Format(time.RFC3339)
	for what, k := range map[string]struct{ metadata, deleted string }{
		"left behind":   {fmt.Sprintf(`"annotations":{%q:%q}`, until, past), "DELETE /api/v1/namespaces/other"},
		"under way":     {fmt.Sprintf(`"annotations":{%q:%q}`, until, future), ""},
		"ends already":  {fmt.Sprintf(`"annotations":{%q:%q},"deletionTimestamp":%q`, until, past, past), ""},
		"somebody's":    {`"labels":{}`, ""},
		"its own clock": {fmt.Sprintf(`"annotations":{%q:"soon"}`, until), ""},
	} {
		var deleted []string
		api := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Method == http.MethodDelete {
				deleted = append(deleted, r.Method+" "+r.URL.Path)
			}
			fmt.Fprintf(w, `{"items":[{"metadata":{"name":"other",%s}}]}`, k.metadata)
		}))
		c := &Clients{api: apiclient.Over(api.Client(), api.URL)}
		err := c.checkNoOtherDrill(t.Context())
		api.Close()
		if errors.Is(err, ErrUnderWay) != (what == "under way") || strings.Join(deleted, ", ") != k.deleted {
			t.Errorf("%s: %v, %s", what, err, deleted)
		}
	}
}

// A cluster that forbids the drill's pods gets no drill, instead of being blamed for an outage.
func TestPodsAreForbidden(t *testing.T) {
	api := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "/pods") {
			http.Error(w, `{"message":"images must come from our registry"}`, http.StatusForbidden)
			return
		}
		fmt.Fprint(w, "{}")
	}))
	defer api.Close()
	c := &Clients{api: apiclient.Over(api.Client(), api.URL)}
	if err := c.prepareNamespace(t.Context()); err == nil || !strings.Contains(err.Error(), "our registry") || !strings.Contains(err.Error(), label) {
		t.Error(err)
	}
}
