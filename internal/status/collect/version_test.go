package collect

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/hactl/hactl/internal/pki"
)

func TestReportHasTheVersionOfKubernetes(t *testing.T) {
	cfg, c := world(t)
	store, err := pki.New(pki.Config{Dir: cfg.Layout.PKI(), Cluster: "prod"})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := store.EnsureKubeconfigs(cfg.Layout.Kubernetes(), "https://127.0.0.1:1"); err != nil {
		t.Fatal(err)
	}
	c.Masters[0].Address = "127.0.0.1" // as in its certificate
	c.APIServer.Port = serve(t, cfg.Layout, c.Masters[0].Address, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/version" {
			ready(w, r)
			return
		}
		_, _ = fmt.Fprint(w, `{"gitVersion": "v1.35.4"}`)
	})
	if got := report(t, cfg).APIServers[0]; got.Version != "v1.35.4" {
		t.Errorf("%+v", got)
	}
}
