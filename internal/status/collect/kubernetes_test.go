package collect

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/test/must"
)

func worldWithKubeconfigs(t *testing.T) (Config, *config.Cluster) {
	t.Helper()
	cfg, c := world(t)
	store := must.Get(pki.New(pki.Config{Dir: cfg.Layout.PKI(), Cluster: "prod"}))(t)
	must.Get(store.EnsureKubeconfigs(cfg.Layout.Kubernetes(), "https://127.0.0.1:1"))(t)
	return cfg, c
}

func TestKubeNodesComeFromAReadyAPIServer(t *testing.T) {
	cfg, _ := worldWithKubeconfigs(t)
	address := serveAt(t, cfg.Layout, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.String() != "/api/v1/nodes?includeObject=None" || !strings.Contains(r.Header.Get("Accept"), "as=Table") {
			_, _ = fmt.Fprint(w, `{"kind": "NodeList"}`)
			return
		}
		_, _ = fmt.Fprint(w, `{"kind": "Table", "rows": [{"cells": ["w1", "NotReady", "<none>", "v1.36.3", "10.0.0.21", 7]}],
			"columnDefinitions": [{"name": "Name"}, {"name": "Status"}, {"name": "Roles"}, {"name": "Version"}, {"name": "Internal-IP"}]}`)
	})
	c := must.Get(New(cfg))(t)
	r := &status.Report{APIServers: []status.APIServer{{Address: "127.0.0.1:1", Ready: status.No}}}
	if _, err := c.KubeNodes(t.Context(), r); err == nil || err.Error() != "no API server is ready" {
		t.Errorf("without a ready API server: %v", err)
	}
	r.APIServers = append(r.APIServers, status.APIServer{Address: address, Ready: status.Yes})
	got, err := c.KubeNodes(t.Context(), r)
	if want := []status.KubeNode{{Name: "w1", Address: "10.0.0.21", Version: "v1.36.3", State: "NotReady"}}; err != nil || !slices.Equal(got, want) {
		t.Errorf("got %v, %v, want %v", got, err, want)
	}
}

func TestReportHasTheVersionOfKubernetes(t *testing.T) {
	cfg, c := worldWithKubeconfigs(t)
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
