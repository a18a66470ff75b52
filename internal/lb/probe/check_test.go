package probe

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/lb/pool"
	"github.com/hactl/hactl/test/must"
)

// tlsServer is a server of httptest, whose certificate is for example.com.
// prepare may change it before it starts. It also returns the configuration of a check for it.
func tlsServer(t *testing.T, h http.HandlerFunc, prepare ...func(*httptest.Server)) (*httptest.Server, HTTPSConfig) {
	s := httptest.NewUnstartedServer(h)
	s.Config.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, slog.LevelError)
	for _, change := range prepare {
		change(s)
	}
	s.StartTLS()
	t.Cleanup(s.Close)
	roots := x509.NewCertPool()
	roots.AddCert(s.Certificate())
	return s, HTTPSConfig{Network: "tcp", Address: s.Listener.Addr().String(), Name: "example.com", Roots: func() *x509.CertPool { return roots }}
}

func ask(t *testing.T, c Check, closeCheck func()) Result {
	t.Helper()
	return askFor(t, 20*time.Second, c, closeCheck)
}

func askFor(t *testing.T, d time.Duration, c Check, closeCheck func()) Result {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), d)
	defer cancel()
	if closeCheck != nil {
		defer closeCheck()
	}
	return c(ctx, true)
}

func TestHTTPS(t *testing.T) {
	ok := func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/readyz" || r.Method != http.MethodGet {
			w.WriteHeader(http.StatusNotFound)
		}
	}
	red := func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusInternalServerError)
		_, _ = io.WriteString(w, "[+]ping ok\n[-]etcd failed: reason withheld\n[-]shutdown failed\n")
	}
	other := x509.NewCertPool()
	for name, tc := range map[string]struct {
		handler http.HandlerFunc
		change  func(*HTTPSConfig)
		answer  pool.Answer
		why     string
	}{
		"ready":      {ok, nil, pool.OK, "says 200"},
		"red":        {red, nil, pool.NotReady, "says 500: etcd, shutdown"},
		"other path": {ok, func(c *HTTPSConfig) { c.Path = "/healthz" }, pool.NotReady, "says 404"},
		"hangs":      {func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }, nil, pool.Silent, "no answer in time"},
		"busy": {func(_ http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/readyz" {
				<-r.Context().Done()
			}
		}, nil, pool.NotReady, "is alive, but"},
		"wrong name":  {ok, func(c *HTTPSConfig) { c.Name = "kubernetes" }, pool.NotReady, "certificate"},
		"wrong CA":    {ok, func(c *HTTPSConfig) { c.Roots = func() *x509.CertPool { return other } }, pool.NotReady, "certificate"},
		"redirects":   {func(w http.ResponseWriter, r *http.Request) { http.Redirect(w, r, "/x", http.StatusFound) }, nil, pool.NotReady, "says 302"},
		"panics":      {func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }, nil, pool.Gone, ""},
		"long answer": {func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write(make([]byte, 1<<20)) }, nil, pool.OK, "says 200"},
	} {
		t.Run(name, func(t *testing.T) {
			s, cfg := tlsServer(t, tc.handler)
			if tc.change != nil {
				tc.change(&cfg)
			}
			check, end := HTTPS(cfg)
			patience := 20 * time.Second // for servers that answer; a busy machine is slow
			switch name {
			case "hangs":
				patience = 300 * time.Millisecond
			case "busy": // answers when almost all of the time is over
				patience = 3 * time.Second
			}
			r := askFor(t, patience, check, end)
			if r.Answer != tc.answer || !strings.Contains(r.Why, tc.why) {
				t.Errorf("got %v %q, want %v %q", r.Answer, r.Why, tc.answer, tc.why)
			}
			s.CloseClientConnections()
		})
	}
}

func TestChecksOfDeadAddresses(t *testing.T) {
	ln := must.Get(net.Listen("tcp", "127.0.0.1:0"))(t)
	addr := ln.Addr().String()
	if r := ask(t, TCP("tcp", addr), nil); r.Answer != pool.OK {
		t.Errorf("open port: %+v", r)
	}
	_ = ln.Close()
	roots := func() *x509.CertPool { return x509.NewCertPool() }
	https, end := HTTPS(HTTPSConfig{Network: "tcp", Address: addr, Roots: roots})
	for name, c := range map[string]Check{"tcp": TCP("tcp", addr), "https": https, "unix": TCP("unix", filepath.Join(t.TempDir(), "none"))} {
		if r := ask(t, c, nil); r.Answer != pool.Gone {
			t.Errorf("%s: %+v", name, r)
		}
	}
	end()
	if r := ask(t, None(), nil); r.Answer != pool.OK {
		t.Errorf("none: %+v", r)
	}
}

// A server that does not speak TLS, and one that accepts but sends nothing.
func TestNotTLSAndMute(t *testing.T) {
	plain := httptest.NewServer(http.NotFoundHandler())
	defer plain.Close()
	mute := must.Get(net.Listen("tcp", "127.0.0.1:0"))(t)
	defer mute.Close()
	roots := func() *x509.CertPool { return x509.NewCertPool() }
	for addr, want := range map[string]pool.Answer{plain.Listener.Addr().String(): pool.NotReady, mute.Addr().String(): pool.Silent} {
		check, end := HTTPS(HTTPSConfig{Network: "tcp", Address: addr, Roots: roots})
		patience := 20 * time.Second
		if want == pool.Silent {
			patience = 300 * time.Millisecond
		}
		if r := askFor(t, patience, check, end); r.Answer != want {
			t.Errorf("got %+v, want %v", r, want)
		}
	}
}

func TestAServerThatRefusesTheHandshakeIsNotGone(t *testing.T) {
	_, cfg := tlsServer(t, http.NotFound, func(s *httptest.Server) {
		s.TLS = &tls.Config{ClientAuth: tls.RequireAnyClientCert, MaxVersion: tls.VersionTLS12}
	})
	check, end := HTTPS(cfg)
	if r := ask(t, check, end); r.Answer != pool.NotReady || !strings.Contains(r.Why, "tls: ") {
		t.Errorf("got %+v", r)
	}
}

func TestFailure(t *testing.T) {
	for _, tc := range []struct {
		err  error
		want pool.Answer
	}{
		{syscall.ECONNREFUSED, pool.Gone},
		{syscall.ECONNRESET, pool.Gone},
		{io.EOF, pool.Gone},
		{syscall.EHOSTUNREACH, pool.Silent},
		{syscall.ENETUNREACH, pool.Silent},
		{syscall.ETIMEDOUT, pool.Silent},
		{context.DeadlineExceeded, pool.Silent},
		{syscall.EADDRNOTAVAIL, pool.NotReady}, // no source port left: existing connections work
		{&untrustedError{errors.New("expired")}, pool.NotReady},
	} {
		if got := failure(&net.OpError{Op: "dial", Err: tc.err}); got.Answer != tc.want {
			t.Errorf("%v: %v, want %v", tc.err, got.Answer, tc.want)
		}
	}
}

func TestKeptConnectionIsUsedAgain(t *testing.T) {
	opened := make(chan struct{}, 10)
	count := func(_ net.Conn, st http.ConnState) {
		if st == http.StateNew {
			opened <- struct{}{}
		}
	}
	_, cfg := tlsServer(t, func(http.ResponseWriter, *http.Request) {}, func(s *httptest.Server) { s.Config.ConnState = count })
	check, end := HTTPS(cfg)
	defer end()
	for i, fresh := range []bool{false, false, false, true, false} {
		if r := check(t.Context(), fresh); r.Answer != pool.OK {
			t.Fatalf("probe %d: %+v", i, r)
		}
	}
	if n := len(opened); n != 2 {
		t.Errorf("%d connections for five probes, one of them fresh; want 2", n)
	}
}

func TestAnUnreadyServerSaysWhy(t *testing.T) {
	for page, want := range map[string]Result{
		"":                 {Phase: pool.Forbidding},
		"[-]informer-sync": {Phase: pool.Loading},
		"[+]informer-sync ok\n[-]poststarthook/generic-apiserver-start-informers":           {Phase: pool.Loading},
		"[+]informer-sync ok\n[-]poststarthook/rbac/bootstrap-roles failed\n[+]shutdown ok": {Phase: pool.Finishing},
		"[-]autoregister-completion": {Phase: pool.Finishing},
		"[-]etcd failed\n[+]informer-sync ok\n[+]poststarthook/crd-informer-synced\n[+]shutdown": {Phase: pool.Started, Stuck: true},
		"[+]etcd ok\n[-]shutdown failed": {Phase: pool.Started, Stopping: true},
	} {
		_, cfg := tlsServer(t, func(w http.ResponseWriter, _ *http.Request) {
			if page == "" {
				w.WriteHeader(http.StatusForbidden)
				return
			}
			http.Error(w, page, http.StatusInternalServerError)
		})
		check, end := HTTPS(cfg)
		if r := ask(t, check, end); (Result{Phase: r.Phase, Stuck: r.Stuck, Stopping: r.Stopping}) != want {
			t.Errorf("%q: %+v", page, r)
		}
	}
}
