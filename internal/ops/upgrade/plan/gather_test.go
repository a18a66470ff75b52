package plan

import (
	"context"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/test/must"
)

const metrics = `# HELP apiserver_requested_deprecated_apis [STABLE] Gauge of deprecated APIs that have been requested
apiserver_requested_deprecated_apis{group="flowcontrol.example",removed_release="1.36",resource="flowschemas",subresource="",version="v1beta3"} 1
apiserver_requested_deprecated_apis{group="flowcontrol.example",removed_release="1.36",resource="flowschemas",subresource="status",version="v1beta3"} 1
apiserver_requested_deprecated_apis{group="",removed_release="",resource="componentstatuses",subresource="",version="v1"} 1
apiserver_request_total{code="200"} 7
`

// answers are the answers of an API server, by path and query.
var answers = map[string]string{
	"/version":                    `{"major": "1", "minor": "35", "gitVersion": "v1.35.4"}`,
	"/metrics":                    metrics,
	"/api/v1/nodes?limit=100":     `{"metadata": {"continue": "a b"}, "items": [{"metadata": {"name": "n1"}, "status": {"nodeInfo": {"kubeletVersion": "v1.35.4", "containerRuntimeVersion": "containerd://2.1.4"}}}]}`,
	"/api/v1/nodes?limit=100&a b": `{"metadata": {}, "items": [{"metadata": {"name": "n2"}, "status": {"nodeInfo": {"kubeletVersion": "v1.34.3"}}}]}`,
	"/apis/a/mutatingwebhookconfigurations?limit=100": `{"items": []}`,
	"/apis/a/validatingwebhookconfigurations?limit=100": `{"items": [{"metadata": {"name": "checks"}, "webhooks": [
		{"name": "dead", "failurePolicy": "Fail", "clientConfig": {"service": {"namespace": "default", "name": "none"}}},
		{"name": "well", "failurePolicy": "Fail", "clientConfig": {"service": {"namespace": "default", "name": "ready"}}},
		{"name": "outside", "failurePolicy": "Fail", "clientConfig": {"url": "https://a.example"}},
		{"name": "not needed", "failurePolicy": "Ignore", "clientConfig": {"service": {"namespace": "default", "name": "none"}}}]}]}`,
	"none":  `{"items": [{"endpoints": [{"conditions": {"ready": false}}]}]}`,
	"ready": `{"items": [{"endpoints": [{"conditions": {"ready": false}}, {"conditions": {}}]}]}`,
}

func answer(w http.ResponseWriter, r *http.Request) {
	if r.Method == http.MethodPost && r.URL.Query().Get("dryRun") == "All" && strings.HasSuffix(r.URL.Path, "/clusterroles") {
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(http.StatusInternalServerError)
		fmt.Fprint(w, `{"kind": "Status", "apiVersion": "v1", "status": "Failure", "code": 500, "message": "Internal error occurred: failed calling webhook \"outside\""}`)
		return
	}
	key := strings.Replace(r.URL.Path, "admissionregistration.k8s.io/v1", "a", 1)
	q := r.URL.Query()
	if q.Has("limit") {
		key += "?limit=" + q.Get("limit")
	}
	if next := q.Get("continue"); next != "" {
		key += "&" + next
	}
	if _, service, is := strings.Cut(q.Get("labelSelector"), "kubernetes.io/service-name="); is {
		key = service
	}
	text, known := answers[key]
	if !known {
		http.Error(w, `{"message": "no `+key+`"}`, http.StatusNotFound)
		return
	}
	fmt.Fprint(w, text)
}

func TestGather(t *testing.T) {
	s := httptest.NewTLSServer(http.HandlerFunc(answer))
	t.Cleanup(s.Close)
	l := layout.Layout{Root: t.TempDir()}
	must.Do(t, l.MkdirAll())
	store := must.Get(pki.New(pki.Config{Dir: l.PKI()}))(t)
	must.Get(store.EnsureCAs())(t)
	must.Get(store.EnsureLeaves(pki.Leaves{Self: pki.Master{Name: "m1", Address: "127.0.0.1"}, ServiceIP: "10.96.0.1"}))(t)
	k := pki.Kubeconfig{Cluster: "c", User: "u", Server: s.URL, CA: pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.Certificate().Raw})}
	k.CertFile, k.KeyFile = filepath.Join(l.PKI(), "apiserver-kubelet-client.crt"), filepath.Join(l.PKI(), "apiserver-kubelet-client.key")
	must.Do(t, os.WriteFile(l.Kubeconfig("admin"), must.Get(k.Marshal())(t), 0o600))
	c := config.Default()
	c.Masters = []config.Master{{Name: "m1", Address: "127.0.0.1"}, {Name: "m2", Address: "127.203.7.2"}}
	c.APIServer.Port = s.Listener.Addr().(*net.TCPAddr).Port
	report := &status.Report{}
	f, err := Gather(t.Context(), Config{
		Cluster: c, Layout: l, Master: "m1", From: t.TempDir(),
		Report: func(context.Context) (*status.Report, error) { return report, nil },
		Agent: func(_ context.Context, m config.Master) (*config.Emulation, error) {
			if m.Name == "m2" {
				return nil, errors.New("nobody is there")
			}
			return nil, nil
		},
	})
	if err != nil || f.NodesErr != nil || f.WebhooksErr != nil || f.Report != report || len(f.Programs.Missing) != 4 {
		t.Errorf("%v: %+v", err, f)
	}
	m1 := Server{Master: "m1", Version: "v1.35.4", Deprecated: []Deprecated{{"flowcontrol.example", "v1beta3", "flowschemas", "1.36"}, {"", "v1", "componentstatuses", ""}}}
	if !reflect.DeepEqual(f.Servers[0], m1) {
		t.Errorf("m1 says %+v", f.Servers[0])
	}
	if f.Servers[1].Err == nil || f.Servers[1].AgentErr == nil {
		t.Errorf("nobody is at m2, and it answers: %+v", f.Servers[1])
	}
	if want := []Node{{"n1", "v1.35.4", "containerd://2.1.4"}, {"n2", "v1.34.3", ""}}; !reflect.DeepEqual(f.Nodes, want) {
		t.Errorf("nodes %v", f.Nodes)
	}
	if want := []Webhook{{"dead", "checks", "default/none"}}; !reflect.DeepEqual(f.Webhooks, want) {
		t.Errorf("webhooks %v", f.Webhooks)
	}
	// A webhook that new API servers would wait for in vain refuses the upgrade.
	var v verdict
	judgeWebhooks(&f, &v)
	if text := fmt.Sprint(v); !strings.Contains(text, string(Error)) || !strings.Contains(text, "kubectl delete validatingwebhookconfiguration/checks") {
		t.Errorf("findings: %s", text)
	}
	_, err = Gather(t.Context(), Config{
		Cluster: c, Layout: l, Report: func(context.Context) (*status.Report, error) { return nil, errors.New("no") }, Agent: func(context.Context, config.Master) (*config.Emulation, error) { return nil, nil },
	})
	if err == nil {
		t.Error("without a report there is no error")
	}
}
