package api

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/goleak"

	"github.com/hactl/hactl/internal/base/health"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/test/must"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func node(context.Context) (*status.Node, error) {
	return &status.Node{Name: "m1", Version: "v9", Processes: []status.Process{{Name: "hactl-lb", Active: "active", MainPID: 7}}}, nil
}

// start runs a server until the test ends, and returns its address.
func start(t *testing.T, cfg Config) string {
	t.Helper()
	s := must.Get(New(cfg))(t)
	must.Run(t, s.Run)
	if cfg.Listener == nil {
		return ""
	}
	return cfg.Listener.Addr().String()
}

func listen(t *testing.T) net.Listener {
	t.Helper()
	return must.Get(net.Listen("tcp", "127.0.0.1:0"))(t)
}

// startTLS runs a server with certificates from ca and the given Node.
func startTLS(t *testing.T, ca *authority, cfg Config) string {
	t.Helper()
	cfg.Listener, cfg.TLS = listen(t), serverConf(t, ca.leaf(t, t.TempDir(), "agent", Organization))
	if cfg.Node == nil {
		cfg.Node = node
	}
	return start(t, cfg)
}

// startLocal runs a server on a socket, and returns its client.
func startLocal(t *testing.T, cfg Config) *Client {
	t.Helper()
	ln, c := socket(t)
	cfg.Local, cfg.Node = ln, node
	start(t, cfg)
	return c
}

// socket returns a listener on a new socket, and a client of it.
func socket(t *testing.T) (net.Listener, *Client) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "s")
	return must.Get(ListenUnix(path))(t), connect(t, ClientConfig{Socket: path})
}

func connect(t *testing.T, cfg ClientConfig) *Client {
	t.Helper()
	c := must.Get(NewClient(cfg))(t)
	t.Cleanup(c.Close)
	return c
}

func client(t *testing.T, addr string, files pki.Files, serverName string) *Client {
	t.Helper()
	return connect(t, ClientConfig{Address: addr, TLS: clientConf(t, files, serverName)})
}

// send makes a request for which Client has no method, and returns the status code and the answer.
func send(t *testing.T, c *Client, method, path, body string) (int, string, error) {
	t.Helper()
	resp, err := c.http.Do(must.Get(http.NewRequestWithContext(t.Context(), method, "http://agent"+path, strings.NewReader(body)))(t))
	if err != nil {
		return 0, "", err
	}
	defer resp.Body.Close()
	answer, err := io.ReadAll(resp.Body)
	return resp.StatusCode, string(answer), err
}

func TestAMasterIsAnswered(t *testing.T) {
	ca := newAuthority(t, "etcd-ca")
	reg := prometheus.NewRegistry()
	before := time.Now()
	addr := startTLS(t, ca, Config{Registerer: reg})
	for _, name := range []string{"m1", "127.0.0.1"} {
		c := client(t, addr, ca.leaf(t, t.TempDir(), "admin", "x", Organization), name)
		n := must.Get(c.Node(t.Context()))(t)
		if n.Name != "m1" || n.Processes[0].MainPID != 7 || n.Time.Before(before) {
			t.Errorf("Node = %+v", n)
		}
		if now, err := c.Time(t.Context()); err != nil || now.Before(before) {
			t.Errorf("Time = %v, %v", now, err)
		}
	}
	families := must.Get(reg.Gather())(t)
	counted := map[string]float64{}
	for _, f := range families {
		for _, m := range f.GetMetric() {
			if f.GetName() == "hactl_api_requests_total" {
				counted[m.GetLabel()[1].GetValue()+" "+m.GetLabel()[0].GetValue()] = m.GetCounter().GetValue()
			}
		}
	}
	if want := map[string]float64{"GET /v1/node 200": 2, "GET /v1/time 200": 2}; !maps.Equal(counted, want) {
		t.Errorf("hactl_api_requests_total = %v, want %v", counted, want)
	}
}

// A client without the right certificate gets nothing, and its request never reaches the handler.
func TestWhoIsRefused(t *testing.T) {
	ca, foreign := newAuthority(t, "etcd-ca"), newAuthority(t, "foreign-ca")
	addr := startTLS(t, ca, Config{Node: func(context.Context) (*status.Node, error) {
		t.Error("a stranger reached the handler")
		return node(t.Context())
	}})
	trusting := func(f pki.Files) *tls.Config { // accepts the server, whatever certificate it has
		conf := clientConf(t, f, "m1")
		conf.RootCAs.AddCert(ca.cert)
		return conf
	}
	noCert := trusting(ca.leaf(t, t.TempDir(), "x", Organization))
	noCert.GetClientCertificate = nil
	cases := []struct {
		name string
		conf *tls.Config
		code int    // of an *Error; 0: the handshake fails
		want string // in the error
	}{
		{"a foreign CA", trusting(foreign.leaf(t, t.TempDir(), "admin", Organization)), 0, ""},
		{"no certificate", noCert, 0, ""},
		{"the CA without an organization", trusting(ca.leaf(t, t.TempDir(), "healthcheck")), 403, `"healthcheck" does not name the organization hactl:masters`},
		{"the CA with another organization", trusting(ca.leaf(t, t.TempDir(), "kube", "system:masters")), 403, "hactl:masters"},
		{"an organization that only begins so", trusting(ca.leaf(t, t.TempDir(), "evil", "hactl:masters2")), 403, "hactl:masters"},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			_, err := connect(t, ClientConfig{Address: addr, TLS: c.conf}).Node(t.Context())
			if err == nil || !strings.Contains(err.Error(), c.want) || codeOf(err) != c.code {
				t.Errorf("Node: %v, want code %d and %q in it", err, c.code, c.want)
			}
		})
	}
}

// An etcd member has no master's certificate, but must be able to learn that it was replaced.
func TestAnyEtcdClientCanAskForTheGeneration(t *testing.T) {
	ca := newAuthority(t, "etcd-ca")
	addr := startTLS(t, ca, Config{Generation: func(context.Context) (etcddata.ReportedGeneration, error) {
		return etcddata.ReportedGeneration{Generation: etcddata.Generation{Number: 2, ClusterID: "b"}, Masters: map[string]string{"m1": "10.0.0.1"}}, nil
	}})
	c := client(t, addr, ca.leaf(t, t.TempDir(), "healthcheck-client"), "m1")
	var g etcddata.ReportedGeneration
	if err := c.get(t.Context(), PathGeneration, &g); err != nil || g.Number != 2 || g.ClusterID != "b" || !g.Names("m1", "10.0.0.1") || g.Names("m1", "10.0.0.9") || g.Names("m2", "") {
		t.Errorf("Generation = %+v, %v", g, err)
	}
	if _, err := c.Node(t.Context()); err == nil {
		t.Error("it hears the rest, too")
	}
}

// The client also rejects a server that is not a master.
func TestWhatTheClientRefuses(t *testing.T) {
	ca, foreign := newAuthority(t, "etcd-ca"), newAuthority(t, "foreign-ca")
	serve := func(f pki.Files) string {
		return start(t, Config{Listener: listen(t), TLS: serverConf(t, f), Node: node})
	}
	good := serve(ca.leaf(t, t.TempDir(), "agent", Organization))
	etcd := serve(ca.leaf(t, t.TempDir(), "server"))
	alien := serve(foreign.leaf(t, t.TempDir(), "agent", Organization))
	admin := ca.leaf(t, t.TempDir(), "admin", Organization)
	for _, c := range []struct{ addr, name, want string }{
		{good, "m2", "not m2"},
		{etcd, "m1", "does not have the organization"},
		{alien, "m1", "unknown authority"},
	} {
		if _, err := client(t, c.addr, admin, c.name).Node(t.Context()); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %v, want %q", c.name, err, c.want)
		}
	}
}

func TestOldTLSIsRefused(t *testing.T) {
	ca := newAuthority(t, "etcd-ca")
	addr := startTLS(t, ca, Config{})
	conf := clientConf(t, ca.leaf(t, t.TempDir(), "admin", Organization), "m1")
	conf.MinVersion, conf.MaxVersion = tls.VersionTLS12, tls.VersionTLS12
	if conn, err := tls.Dial("tcp", addr, conf); err == nil {
		_ = conn.Close()
		t.Error("TLS 1.2 was accepted")
	}
}

func TestPlainHTTPIsRefused(t *testing.T) {
	addr := startTLS(t, newAuthority(t, "etcd-ca"), Config{})
	conn := must.Get(net.Dial("tcp", addr))(t)
	defer conn.Close()
	_, _ = io.WriteString(conn, "GET /v1/node HTTP/1.1\r\nHost: x\r\n\r\n")
	got, _ := io.ReadAll(conn)
	if strings.Contains(string(got), "m1") || strings.Contains(string(got), "200") {
		t.Errorf("plain HTTP got %q", got)
	}
}

// A renewed certificate is used without a restart, and a half-finished renewal does not interrupt
// the service.
func TestCertificatesAreReadAgain(t *testing.T) {
	ca := newAuthority(t, "etcd-ca")
	dir := t.TempDir()
	files := ca.leaf(t, dir, "agent", Organization)
	addr := start(t, Config{Listener: listen(t), TLS: serverConf(t, files), Node: node})
	serial := func() string {
		conn := must.Get(tls.Dial("tcp", addr, clientConf(t, ca.leaf(t, t.TempDir(), "admin", Organization), "m1")))(t)
		defer conn.Close()
		return conn.ConnectionState().PeerCertificates[0].SerialNumber.String()
	}
	first := serial()
	must.Do(t, os.WriteFile(files.Key, []byte("half a key"), 0o600))
	if got := serial(); got != first {
		t.Errorf("with a broken key: serial %s, want the old one %s", got, first)
	}
	ca.leaf(t, dir, "agent", Organization)
	if got := serial(); got == first {
		t.Error("the renewed certificate is not used")
	}
}

func TestLocalSocket(t *testing.T) {
	c := startLocal(t, Config{
		Health:   health.Endpoints{Ready: map[string]health.Check{"gossip": func(context.Context) error { return errors.New("alone") }}, Gatherer: prometheus.NewRegistry()},
		Handlers: map[string]http.Handler{"GET /ui/": http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "ui") })},
	})
	if n, err := c.Node(t.Context()); err != nil || n.Name != "m1" {
		t.Errorf("Node = %+v, %v", n, err)
	}
	if _, err := c.Watchdog(t.Context()); codeOf(err) != 404 {
		t.Errorf("Watchdog without one: %v, want 404", err)
	}
	for _, r := range []struct {
		method, path, body string
		code               int
	}{
		{"GET", "/livez", "ok", 200},
		{"GET", "/readyz", "[-]gossip: alone", 503},
		{"GET", "/metrics", "", 200},
		{"GET", "/ui/x", "ui", 200},
		{"POST", "/v1/node", "", 405},
		{"DELETE", "/v1/node", "", 405},
		{"GET", "/", "", 404},
		{"GET", "/v1/", "", 404},
		{"GET", "/v1/node/../../etc/passwd", "", 404},
		{"GET", "/ui/%2e%2e/%2e%2e/etc/passwd", "ui", 200}, // custom handlers must check this themselves
	} {
		code, body, err := send(t, c, r.method, r.path, "")
		if err != nil && r.code == 404 && strings.Contains(err.Error(), "do not redirect") {
			continue // the path was cleaned, and the client does not follow redirects
		}
		if err != nil || code != r.code || !strings.Contains(body, r.body) {
			t.Errorf("%s %s: %d %q, %v, want %d with %q", r.method, r.path, code, body, err, r.code, r.body)
		}
	}
}

func TestNew(t *testing.T) {
	ln := listen(t)
	defer ln.Close()
	for name, c := range map[string]struct {
		cfg  Config
		want []string
	}{
		"nothing":     {Config{}, []string{"Listener or Local", "Node"}},
		"no TLS":      {Config{Listener: ln, Node: node}, []string{"TLS is required"}},
		"lax TLS":     {Config{Listener: ln, Node: node, TLS: &tls.Config{ClientAuth: tls.RequestClientCert}}, []string{"require and verify"}},
		"twice there": {Config{Local: ln, Node: node, Registerer: taken(t)}, []string{"metrics"}},
	} {
		_, err := New(c.cfg)
		for _, w := range c.want {
			if err == nil || !strings.Contains(err.Error(), w) {
				t.Errorf("%s: %v, want %q", name, err, w)
			}
		}
	}
	for _, cfg := range []ClientConfig{{}, {Address: "x:1"}, {Address: "x:1", Socket: "/s", TLS: &tls.Config{}}, {TLS: &tls.Config{}}} {
		if _, err := NewClient(cfg); err == nil {
			t.Errorf("NewClient(%+v) is accepted", cfg)
		}
	}
}

func taken(t *testing.T) prometheus.Registerer {
	t.Helper()
	reg := prometheus.NewRegistry()
	must.Get(newMetrics(reg))(t)
	return reg
}

// The files of a master are where its layout says.
func TestLayout(t *testing.T) {
	l := layout.Layout{Root: t.TempDir()}
	if _, err := ServerTLS(l); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("ServerTLS of an empty root: %v", err)
	}
	if _, err := ClientTLS(l, "m1"); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("ClientTLS of an empty root: %v", err)
	}
	store := must.Get(pki.New(pki.Config{Dir: l.PKI(), Cluster: "prod"}))(t)
	must.Get(store.EnsureCAs())(t)
	must.Get(store.EnsureLeaves(pki.Leaves{Self: pki.Master{Name: "m1", Address: "127.0.0.1"}, ServiceIP: "10.96.0.1"}))(t)
	server := must.Get(ServerTLS(l))(t)
	addr := start(t, Config{Listener: listen(t), TLS: server, Node: node})
	for _, name := range []string{"m1", "127.0.0.1"} {
		conf := must.Get(ClientTLS(l, name))(t)
		c := connect(t, ClientConfig{Address: addr, TLS: conf})
		if n, err := c.Node(t.Context()); err != nil || n.Name != "m1" {
			t.Errorf("%s: %+v, %v", name, n, err)
		}
	}
}

func TestSourceErrors(t *testing.T) {
	ca := newAuthority(t, "etcd-ca")
	addr := startTLS(t, ca, Config{Node: func(context.Context) (*status.Node, error) {
		return nil, fmt.Errorf("read the table: %w", io.ErrUnexpectedEOF)
	}})
	_, err := client(t, addr, ca.leaf(t, t.TempDir(), "admin", Organization), "m1").Node(t.Context())
	var e *Error
	if !errors.As(err, &e) || e.Code != 500 || !strings.Contains(e.Text, "read the table") {
		t.Errorf("Node = %v", err)
	}
}
