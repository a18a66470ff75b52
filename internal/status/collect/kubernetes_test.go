package collect

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/internal/status"
)

func TestKubeNodesComeFromAReadyAPIServer(t *testing.T) {
	cfg, _ := world(t)
	store, err := pki.New(pki.Config{Dir: cfg.Layout.PKI(), Cluster: "prod"})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := store.EnsureKubeconfigs(cfg.Layout.Kubernetes(), "https://127.0.0.1:1"); err != nil {
		t.Fatal(err)
	}
	port := serve(t, cfg.Layout, "127.0.0.1", func(w http.ResponseWriter, r *http.Request) {
		if r.URL.String() != "/api/v1/nodes?includeObject=None" || !strings.Contains(r.Header.Get("Accept"), "as=Table") {
			_, _ = fmt.Fprint(w, `{"kind": "NodeList"}`)
			return
		}
		_, _ = fmt.Fprint(w, `{"kind": "Table", "rows": [{"cells": ["w1", "NotReady", "<none>", "v1.36.3", "10.0.0.21", 7]}],
			"columnDefinitions": [{"name": "Name"}, {"name": "Status"}, {"name": "Roles"}, {"name": "Version"}, {"name": "Internal-IP"}]}`)
	})
	c, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	r := &status.Report{APIServers: []status.APIServer{{Address: "127.0.0.1:1", Ready: status.No}}}
	if _, err := c.KubeNodes(t.Context(), r); err == nil || err.Error() != "no API server is ready" {
		t.Errorf("without a ready API server: %v", err)
	}
	r.APIServers = append(r.APIServers, status.APIServer{Address: fmt.Sprint("127.0.0.1:", port), Ready: status.Yes})
	got, err := c.KubeNodes(t.Context(), r)
	if want := []status.KubeNode{{Name: "w1", Address: "10.0.0.21", Version: "v1.36.3", State: "NotReady"}}; err != nil || !slices.Equal(got, want) {
		t.Errorf("got %v, %v, want %v", got, err, want)
	}
}
