package adopt

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/ops/adopt/plan"
	"github.com/hactl/hactl/internal/ops/converge"
	"github.com/hactl/hactl/internal/ops/local"
	"github.com/hactl/hactl/internal/ops/steps"
	"github.com/hactl/hactl/test/must"
)

// withKeys gives a session the files of a master.
func withKeys(t *testing.T, s *session) *session {
	s.layout = layout.Layout{Root: t.TempDir()}
	installed(t, s.layout, "")
	return s
}

// serveAPI serves with the certificate of s's API server, and returns its host:port.
func serveAPI(t *testing.T, s *session, address string, h http.HandlerFunc) string {
	t.Helper()
	pair, err1 := tls.LoadX509KeyPair(filepath.Join(s.layout.PKI(), "apiserver.crt"), filepath.Join(s.layout.PKI(), "apiserver.key"))
	listener, err2 := net.Listen("tcp", address)
	must.Do(t, errors.Join(err1, err2))
	server := &httptest.Server{Listener: listener, Config: &http.Server{Handler: h}, TLS: &tls.Config{Certificates: []tls.Certificate{pair}}}
	server.StartTLS()
	t.Cleanup(server.Close)
	return listener.Addr().String()
}

type writerFunc func(string)

func (w writerFunc) Write(text []byte) (int, error) { w(string(text)); return len(text), nil }

func TestATurnLastsUntilTheAPIAnswersWhereItDid(t *testing.T) {
	s := withKeys(t, kubeadms("192.0.2.1"))
	var requests atomic.Int32
	var dead atomic.Bool
	front := serveAPI(t, s, "127.0.0.1:0", func(w http.ResponseWriter, _ *http.Request) {
		if requests.Add(1) == 4 || dead.Load() { // the fourth meets a master that does not serve yet
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	})
	foreign := serveAPI(t, withKeys(t, &session{}), "127.0.0.1:0", func(http.ResponseWriter, *http.Request) {})
	if s.before.Clients = s.answering(t.Context(), []string{foreign, front}); !slices.Equal(s.before.Clients, []string{front}) {
		t.Fatalf("got %v, want only %s", s.before.Clients, front)
	}
	if _, err := s.awaitClients(t.Context()); err != nil || requests.Load() != 4+6 {
		t.Errorf("want six answers after the failure: %d requests, %v", requests.Load(), err)
	}

	dead.Store(true)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var said string
	s.Runner = steps.NewRunner(writerFunc(func(text string) { said = text; cancel() }), nil)
	if _, err := s.awaitClients(ctx); err == nil || !strings.Contains(said, "no longer answers at "+front) {
		t.Errorf("it says %q, and ends with %v", said, err)
	}
}

// The next master's turn begins in the step "others".
func TestClientsAreTriedBeforeTheNextTurn(t *testing.T) {
	for _, at := range []stage{turning, adopted} {
		cfg := converge.Config{Layout: layout.Layout{Root: t.TempDir()}, DryRun: true}
		b := before{Master: "m1", Stage: at, Config: "{apiVersion: hactl/v1alpha1, kind: Cluster, name: a, masters: [{name: m1, address: 192.0.2.1}]}"}
		must.Do(t, b.write(cfg.Layout))
		r := must.Get(Apply(t.Context(), cfg))(t)
		if n := len(r.Steps); n < 2 || r.Steps[n-2].Name != "clients" || r.Steps[n-1].Name != "others" {
			t.Errorf("%s: %v", at, r.Steps)
		}
	}
}

func TestNodesAreTriedBeforeTheFirstTurn(t *testing.T) {
	cfg := converge.Config{Layout: layout.Layout{Root: t.TempDir()}, DryRun: true}
	cfg.File = cfg.Layout.ConfigFile()
	must.WriteFile(t, cfg.File, "{apiVersion: hactl/v1alpha1, kind: Cluster, name: a, masters: [{name: m1, address: 192.0.2.1}]}")
	given := must.Get(local.LoadConfig(cfg.File, cfg.Layout))(t)
	b := before{Master: "m1", Stage: untouched}
	b.Elections.Join(given)
	text, err := config.Marshal(given)
	b.Config = string(text)
	must.Do(t, errors.Join(err, b.write(cfg.Layout)))
	r := must.Get(Apply(t.Context(), cfg))(t)
	var names []string
	for _, step := range r.Steps {
		names = append(names, step.Name)
	}
	if !strings.Contains(strings.Join(names, " "), "bridge nodes turn") {
		t.Error(names)
	}
}

func TestTheAddressesOfClients(t *testing.T) {
	s := withKeys(t, kubeadms("192.0.2.1"))
	own := []netip.Addr{loopback4, loopback6, netip.MustParseAddr("2001:db8::1"), netip.MustParseAddr("172.17.0.1")}
	for endpoint, want := range map[string]string{"api.example.test:8443": "api.example.test:8443", "2001:db8::9": "[2001:db8::9]:6443"} {
		f := plan.Facts{Kubeadm: fmt.Sprintf("controlPlaneEndpoint: %q", endpoint), Names: []string{"2001:db8::1", "198.51.100.1"}}
		all := []string{want, "10.96.0.1:443", "127.0.0.1:6443", "[::1]:6443", "[2001:db8::1]:6443", "192.0.2.1:6443"} // the last is admin.conf's
		if got := clientAddresses(s.layout, s.cluster, f, own); !slices.Equal(got, slices.Sorted(slices.Values(all))) {
			t.Errorf("got %v, want %v", got, all)
		}
	}
}

func TestPoliciesThatCannotBeReadAreNotTakenForNone(t *testing.T) {
	alone := plan.Plan{Cluster: config.Default(), Master: "m1"}
	alone.Cluster.Masters = []config.Master{{Name: "m1", Address: "127.0.0.1"}}
	if checkClients(t.Context(), layout.Layout{Root: t.TempDir()}, &alone); !strings.Contains(fmt.Sprint(alone.Refusals), "cannot be read") {
		t.Errorf("without admin.conf: %v", alone.Refusals)
	}
	for _, others := range []int{http.StatusNotFound, http.StatusForbidden} {
		p := plan.Plan{Cluster: config.Default()}
		err := checkPolicies(t.Context(), apiOf(func(w http.ResponseWriter, r *http.Request) {
			switch r.URL.Path {
			case "/apis/networking.k8s.io/v1/networkpolicies":
				fmt.Fprint(w, `{"items": []}`)
			case "/apis/crd.projectcalico.org/v1/globalnetworkpolicies":
				fmt.Fprint(w, `{"items": [{"kind": "GlobalNetworkPolicy", "spec": {"egress": [{"destination": {"ports": [6443]}}]}}]}`)
			default:
				w.WriteHeader(others)
			}
		}), &p)
		if others == http.StatusNotFound && (err != nil || len(p.Refusals) != 1) || others == http.StatusForbidden && err == nil {
			t.Errorf("%d: %v, %v", others, p.Refusals, err)
		}
	}
}
