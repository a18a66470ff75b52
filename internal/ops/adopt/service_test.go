package adopt

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"github.com/hactl/hactl/internal/kube/apiclient"
)

func TestPodsAreLedToThePortThatServes(t *testing.T) {
	const slice = "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices/kubernetes"
	var objects sync.Map
	objects.Store("/api/v1/namespaces/default/endpoints/kubernetes", `{"subsets":[{"addresses":[{"ip":"192.0.2.1"}],"ports":[{"port":6444}]}]}`)
	objects.Store("/api/v1/namespaces/default/services/kubernetes", `{"spec":{"ports":[{"port":443,"targetPort":6444}]}}`)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if body, _ := io.ReadAll(r.Body); r.Method == http.MethodPut {
			objects.Store(r.URL.Path, string(body))
		}
		text, _ := objects.Load(r.URL.Path)
		_, _ = io.WriteString(w, text.(string))
	}))
	defer server.Close()
	api := apiclient.Over(server.Client(), server.URL)
	// The last one is that of an API server that had read the Endpoints before they changed.
	for _, text := range []string{`{"ports":null}`, `{"ports":[{"port":6444}]}`, `{"ports":[{"port":6444}]}`} {
		if objects.Store(slice, text); setServicePort(t.Context(), api, 6443) == nil {
			t.Errorf("it is content with %s", text)
		}
	}
	if err := setServicePort(t.Context(), api, 6443); err != nil {
		t.Error(err)
	}
	for path, text := range objects.Range {
		if !strings.Contains(text.(string), ":6443") {
			t.Errorf("%s: %s", path, text)
		}
	}
}
