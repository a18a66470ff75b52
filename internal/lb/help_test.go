package lb

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/big"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/hactl/hactl/internal/lb/handover"
	"github.com/hactl/hactl/internal/lb/listen"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/parallel"
	"github.com/hactl/hactl/test/testwait"
)

func TestMain(m *testing.M) {
	if done, err := handover.Detached(); done {
		if err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		os.Exit(0)
	}
	parallel.AtLeast(8)
	goleak.VerifyTestMain(m)
}

const patience = 20 * time.Second

// testCA signs the certificates of the fake API servers.
type testCA struct {
	cert *x509.Certificate
	key  *ecdsa.PrivateKey
}

func newCA(tb testing.TB) *testCA {
	tb.Helper()
	cert, key := must.CA(tb, "ca")
	return &testCA{cert, key}
}

func (ca *testCA) leaf(tb testing.TB, names ...string) tls.Certificate {
	tb.Helper()
	key := must.Get(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))(tb)
	tmpl := &x509.Certificate{
		SerialNumber: big.NewInt(2), DNSNames: names, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour),
	}
	der := must.Get(x509.CreateCertificate(rand.Reader, tmpl, ca.cert, &key.PublicKey, ca.key))(tb)
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}
}

func (ca *testCA) pool() *x509.CertPool {
	p := x509.NewCertPool()
	p.AddCert(ca.cert)
	return p
}

// freezer is a listener whose connections do nothing while it is frozen, like those of a
// stopped process: the kernel still accepts them.
type freezer struct {
	net.Listener
	mu     sync.Mutex
	thaw   chan struct{} // nil: not frozen
	closed chan struct{}
	conns  map[net.Conn]bool
}

type frozenConn struct {
	net.Conn
	f *freezer
}

func (f *freezer) Accept() (net.Conn, error) {
	c, err := f.Listener.Accept()
	if err != nil {
		return nil, err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.conns[c] = true
	return frozenConn{c, f}, nil
}

func (c frozenConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.f.wait()
	return n, err
}

func (c frozenConn) Write(p []byte) (int, error) {
	c.f.wait()
	return c.Conn.Write(p)
}

func (c frozenConn) Close() error {
	c.f.mu.Lock()
	delete(c.f.conns, c.Conn)
	c.f.mu.Unlock()
	return c.Conn.Close()
}

func (f *freezer) wait() {
	f.mu.Lock()
	thaw := f.thaw
	f.mu.Unlock()
	if thaw != nil {
		select {
		case <-thaw:
		case <-f.closed:
		}
	}
}

func (f *freezer) closeAll() {
	f.mu.Lock()
	defer f.mu.Unlock()
	for c := range f.conns {
		_ = c.Close()
	}
}

func (f *freezer) freeze() { f.mu.Lock(); f.thaw = make(chan struct{}); f.mu.Unlock() }

func (f *freezer) unfreeze() { f.mu.Lock(); close(f.thaw); f.thaw = nil; f.mu.Unlock() }

// apiServer answers /readyz, and any other request with its name. It can fail its checks,
// freeze, die and return.
type apiServer struct {
	tb    testing.TB
	name  string
	addr  string
	cert  tls.Certificate
	red   atomic.Bool
	sick  atomic.Bool  // red because its etcd hangs
	asks  atomic.Int64 // requests for /readyz
	pings atomic.Int64 // and for /livez/ping
	boots atomic.Bool  // it has not read its RBAC rules, and forbids everything
	hung  atomic.Bool  // health checks get no answer, other requests do

	mu  sync.Mutex
	ln  *freezer
	srv *http.Server
	wg  sync.WaitGroup
}

func newAPIServer(tb testing.TB, ca *testCA, name string) *apiServer {
	tb.Helper()
	return newAPIServerAt(tb, ca, name, "127.0.0.1:0")
}

func newAPIServerAt(tb testing.TB, ca *testCA, name, addr string) *apiServer {
	tb.Helper()
	s := &apiServer{tb: tb, name: name, addr: addr, cert: ca.leaf(tb, "kubernetes")}
	s.start()
	tb.Cleanup(s.kill)
	return s
}

func (s *apiServer) start() {
	s.tb.Helper()
	lc := net.ListenConfig{}
	lc.SetMultipathTCP(false)
	ln := must.Get(lc.Listen(context.Background(), "tcp", s.addr))(s.tb)
	s.addr = ln.Addr().String()
	mux := http.NewServeMux()
	hang := func(r *http.Request) bool {
		if s.hung.Load() {
			<-r.Context().Done()
		}
		return s.hung.Load()
	}
	mux.HandleFunc("/livez/", func(_ http.ResponseWriter, r *http.Request) { s.pings.Add(1); hang(r) })
	mux.HandleFunc("/readyz", func(w http.ResponseWriter, r *http.Request) {
		s.asks.Add(1)
		if hang(r) {
			return
		}
		if s.sick.Load() {
			w.WriteHeader(http.StatusInternalServerError)
			_, _ = io.WriteString(w, "[+]ping ok\n[-]etcd failed: reason withheld\nreadyz check failed\n")
		} else if s.red.Load() {
			w.WriteHeader(http.StatusInternalServerError)
			_, _ = io.WriteString(w, "[+]ping ok\n[-]shutdown failed: reason withheld\nreadyz check failed\n")
		}
	})
	mux.HandleFunc("/name", func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, s.name) })
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ln = &freezer{Listener: ln, closed: make(chan struct{}), conns: map[net.Conn]bool{}}
	authorized := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if s.boots.Load() {
			http.Error(w, "Forbidden", http.StatusForbidden)
			return
		}
		mux.ServeHTTP(w, r)
	})
	s.srv = &http.Server{Handler: authorized, ErrorLog: slog.NewLogLogger(slog.DiscardHandler, slog.LevelError)}
	srv, fz := s.srv, s.ln
	s.wg.Go(func() {
		_ = srv.Serve(tls.NewListener(fz, &tls.Config{Certificates: []tls.Certificate{s.cert}, NextProtos: []string{"http/1.1"}}))
	})
}

// kill closes the listener and all connections at once, as SIGKILL does.
func (s *apiServer) kill() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.srv == nil {
		return
	}
	close(s.ln.closed)
	_ = s.srv.Close()
	s.ln.closeAll()
	s.wg.Wait()
	s.srv = nil
}

// rig is a running balancer.
type rig struct {
	*Balancer
	tb   testing.TB
	addr string
	ca   *testCA
	stop func()
}

// quick returns frequent checks for tests, with the default timeout, because tests run on busy
// machines.
func quick(ca *testCA) Check {
	return Check{Kind: CheckHTTPS, Roots: ca.pool, Every: 100 * time.Millisecond, Timeout: time.Second, Admitted: true}
}

// patient returns checks that eject a backend when it refuses, but not when a busy machine delays its answer.
func patient(ca *testCA) Check {
	return Check{Kind: CheckHTTPS, Roots: ca.pool, Every: 500 * time.Millisecond, Timeout: 10 * time.Second}
}

func listener(tb testing.TB, addr string) *os.File {
	tb.Helper()
	files, _, err := listen.Open(tb.Context(), []string{addr}, nil)
	must.Do(tb, err)
	return files[0]
}

func addressOf(tb testing.TB, f *os.File) string {
	tb.Helper()
	at := must.Get(listen.AddressesOf([]*os.File{f}))(tb)
	return at.String()
}

func newRig(tb testing.TB, ca *testCA, cfg Config) *rig {
	tb.Helper()
	if cfg.Listeners == nil {
		cfg.Listeners = []*os.File{listener(tb, "127.0.0.1:0")}
	}
	if cfg.Check.Kind == "" {
		cfg.Check = quick(ca)
	}
	if testing.Verbose() && cfg.Logger == nil {
		cfg.Logger = slog.New(slog.NewTextHandler(tb.Output(), nil))
	}
	cfg.Data.Loops = 2
	if cfg.Data.ReplayAfter == 0 {
		cfg.Data.ReplayAfter = 10 * time.Second // a handshake on a busy machine stays where it is
	}
	b := must.Get(New(cfg))(tb)
	r := &rig{Balancer: b, tb: tb, addr: b.own.Strings()[0], ca: ca}
	r.stop = must.Run(tb, b.Run)
	return r
}

func sourceOf(servers ...*apiServer) Source {
	var list []Backend
	for _, s := range servers {
		list = append(list, Backend{Name: s.name, Address: s.addr})
	}
	return Static(list)
}

// serve calls handle for each connection until the test ends, and then closes the connection.
func serve(t *testing.T, ln net.Listener, handle func(net.Conn)) {
	var wg sync.WaitGroup
	wg.Go(func() {
		for {
			c, err := ln.Accept()
			if err != nil {
				return
			}
			wg.Go(func() { handle(c); _ = c.Close() })
		}
	})
	t.Cleanup(func() { _ = ln.Close(); wg.Wait() })
}

// client is one persistent connection to the balancer.
type client struct {
	*http.Client
	tr   *http.Transport
	addr string
}

func (r *rig) client() *client {
	tr := &http.Transport{
		TLSClientConfig: &tls.Config{RootCAs: r.ca.pool(), ServerName: "kubernetes"},
		MaxConnsPerHost: 1,
	}
	c := &client{&http.Client{Transport: tr, Timeout: patience}, tr, r.addr}
	r.tb.Cleanup(tr.CloseIdleConnections)
	return c
}

func (c *client) name() (string, error) {
	resp, err := c.Get("https://" + c.addr + "/name")
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	return string(b), err
}

// names sends n requests over new connections and counts the answers.
func (r *rig) names(n int) map[string]int {
	r.tb.Helper()
	got := map[string]int{}
	for range n {
		c := r.client()
		name, err := c.name()
		if err != nil {
			r.tb.Fatalf("new connection: %v", err)
		}
		c.tr.CloseIdleConnections()
		got[name]++
	}
	return got
}

// answeredBy checks that one backend answers n requests over new connections.
func (r *rig) answeredBy(backend string, n int) {
	r.tb.Helper()
	if got := r.names(n); got[backend] != n {
		r.tb.Errorf("answers: %v, want all from %s", got, backend)
	}
}

// sendTo sends a request of c, and ends the test unless that backend answers it.
func (r *rig) sendTo(c *client, backend string) {
	r.tb.Helper()
	if name, err := c.name(); name != backend || err != nil {
		r.tb.Fatalf("the connection to %s: %q, %v", backend, name, err)
	}
}

// clientsByBackend connects clients until n backends have one, and returns the last one of each.
func (r *rig) clientsByBackend(n int) map[string]*client {
	r.tb.Helper()
	clients := map[string]*client{}
	for len(clients) < n {
		c := r.client()
		clients[must.Get(c.name())(r.tb)] = c
	}
	return clients
}

func (r *rig) backend(name string) BackendStatus {
	for _, b := range r.Status().Backends {
		if b.Name == name {
			return b
		}
	}
	return BackendStatus{Name: "missing"}
}

// until waits until a backend has the given state.
func (r *rig) until(name string, want string) {
	r.tb.Helper()
	testwait.For(r.tb, name+" to be "+want, patience, func() error {
		b := r.backend(name)
		if got := b.State.String(); got != want || b.Name == "missing" {
			return fmt.Errorf("%s is %s: %s", b.Name, got, b.Why)
		}
		return nil
	})
}

func (r *rig) untilReady(names ...string) {
	r.tb.Helper()
	for _, name := range names {
		r.until(name, "ready")
	}
}

// untilTick waits for a turn of the control loop that is more than d after the last one.
func (r *rig) untilTick(d time.Duration) {
	r.tb.Helper()
	last := r.ticked.Load()
	eventually(r.tb, "a turn of the control loop", func() bool { return r.ticked.Load() > last+int64(d) })
}

// beginStop tells the balancer to stop. The channel is closed when it has.
func (r *rig) beginStop() <-chan struct{} {
	stopped := make(chan struct{})
	go func() { defer close(stopped); r.stop() }()
	return stopped
}

func eventually(tb testing.TB, what string, ok func() bool) {
	tb.Helper()
	testwait.Until(tb, what, patience, ok)
}

func writeFile(tb testing.TB, path, content string) {
	tb.Helper()
	tmp := filepath.Join(filepath.Dir(path), ".new")
	must.Do(tb, errors.Join(os.WriteFile(tmp, []byte(content), 0o600), os.Rename(tmp, path)))
}
