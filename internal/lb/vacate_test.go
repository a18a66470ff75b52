package lb

import (
	"context"
	"crypto/tls"
	"io"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/lb/pool"
)

// h2Server is an API server that speaks HTTP/2. It answers /slow when finish is closed.
type h2Server struct {
	*httptest.Server
	stopping             atomic.Bool
	probes, writes, slow atomic.Int64
	finish               chan struct{}
}

func newH2Server(t *testing.T, ca *testCA) *h2Server {
	s := &h2Server{finish: make(chan struct{})}
	s.Server = httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/readyz":
			if s.probes.Add(1); s.stopping.Load() {
				http.Error(w, "[-]shutdown failed: reason withheld", http.StatusInternalServerError)
			}
		case "/slow":
			s.slow.Add(1)
			select {
			case <-s.finish:
			case <-r.Context().Done():
			}
		case "/write":
			s.writes.Add(1)
		}
	}))
	s.TLS = &tls.Config{Certificates: []tls.Certificate{ca.leaf(t, "kubernetes")}, NextProtos: []string{"h2", "http/1.1"}}
	s.StartTLS()
	t.Cleanup(s.Close)
	return s
}

// No pause in the traffic would be a safe moment to close these connections: one has none, and on the
// other a write waits behind answered ones.
func TestVacateLeavesConnectionsToAStoppingAPIServer(t *testing.T) {
	ca, socket := newCA(t), listener(t, "127.0.0.1:0")
	own, other := newH2Server(t, ca), newH2Server(t, ca)
	cfg := Config{
		Name: "m1", Listeners: []*os.File{socket}, AdminSocket: filepath.Join(t.TempDir(), "s"), Check: quick(ca),
		Source: Static([]Backend{{Name: "m1", Address: own.Listener.Addr().String()}, {Name: "m2", Address: other.Listener.Addr().String()}}),
	}
	cfg.Check.Timeout, cfg.Data.ReplayAfter = 2*time.Second, 10*time.Second
	cfg.Data.Virtual = []netip.AddrPort{netip.MustParseAddrPort(addressOf(t, socket))}
	r := newRig(t, ca, cfg)
	r.untilReady("m1", "m2")
	connect := func() func(path string) {
		c := r.client()
		c.tr.ForceAttemptHTTP2, c.tr.MaxConnsPerHost = true, 0
		write := func(path string) {
			resp, err := c.Post("https://"+r.addr+path, "", strings.NewReader("{}"))
			if err == nil {
				_, err = io.Copy(io.Discard, resp.Body)
				_ = resp.Body.Close()
			}
			if err != nil {
				t.Error(err)
			}
		}
		write("/write")
		return write
	}

	var writers sync.WaitGroup
	defer writers.Wait()
	writing, stop := context.WithCancel(t.Context())
	defer stop()
	busy, quiet := connect(), connect()
	for range 2 {
		writers.Go(func() {
			for writing.Err() == nil && !t.Failed() {
				busy("/write")
			}
		})
	}
	writers.Go(func() { quiet("/slow") })
	eventually(t, "the slow write", func() bool { return own.slow.Load() == 1 })
	quiet("/write")
	quiet("/write")

	own.stopping.Store(true)
	holding, release := context.WithCancel(t.Context())
	defer release()
	vacated := make(chan error, 1)
	go func() { vacated <- NewClient(cfg.AdminSocket).Vacate(holding) }()
	before := own.probes.Load()
	eventually(t, "the server's delay", func() bool { return own.probes.Load() > before+7 })
	own.Config.RegisterOnShutdown(func() { close(own.finish) })
	if err := own.Config.Shutdown(t.Context()); err != nil {
		t.Error(err)
	}
	if err := <-vacated; err != nil {
		t.Error(err)
	}
	if n := other.writes.Load(); n > 0 {
		t.Errorf("%d writes went to another master through this balancer", n)
	}
	release()
	eventually(t, "the clients to reconnect", func() bool { return other.writes.Load() > 0 })
}

func TestAbandonResetsOnlyIfTheAddressesGo(t *testing.T) {
	ca, s := three(t)
	socket := listener(t, "127.0.0.1:0")
	cfg := Config{Name: "a", Listeners: []*os.File{socket}, AdminSocket: filepath.Join(t.TempDir(), "s"), Source: sourceOf(s[:]...), Check: patient(ca)}
	cfg.Data.Virtual = []netip.AddrPort{netip.MustParseAddrPort(addressOf(t, socket))}
	r := newRig(t, ca, cfg)
	r.untilReady("a", "b", "c")
	r.sendTo(r.client(), "a")
	for _, c := range []struct {
		lost bool
		left int64
	}{{false, 1}, {true, 0}} {
		if err := NewClient(cfg.AdminSocket).Abandon(t.Context(), c.lost); err != nil || r.engine.Open() != c.left {
			t.Errorf("lost %v: %d connections are left: %v", c.lost, r.engine.Open(), err)
		}
	}
	r.answeredBy("a", 1) // the addresses may return
}

func TestGoodbyeMutants(t *testing.T) {
	const s = time.Second
	broken := func(awaited func(goawayState, time.Duration) bool) string {
		for rule, c := range map[string]struct {
			goawayState
			now  time.Duration
			want bool
		}{
			"a probe from before the move says nothing": {goawayState{answer: pool.OK, probed: -s}, s, true},
			"a server that stays is not awaited":        {goawayState{answer: pool.OK, probed: s}, s, false},
			"nor one that hangs":                        {goawayState{answer: pool.Silent, stopping: true, probed: s}, 2 * s, false},
			"one that stops is awaited":                 {goawayState{answer: pool.NotReady, stopping: true, probed: s}, 4 * s, true},
			"one that is only unready is not":           {goawayState{answer: pool.NotReady, probed: s}, s, false},
			"but not forever":                           {goawayState{answer: pool.NotReady, stopping: true, probed: 20 * s}, 20 * s, false},
			"its last requests are awaited":             {goawayState{answer: pool.Gone, probed: 4 * s, gone: 4 * s}, 5 * s, true},
			"a shell is not":                            {goawayState{answer: pool.Gone, probed: 4 * s, gone: 4 * s}, 7 * s, false},
		} {
			if awaited(c.goawayState, c.now) != c.want {
				return rule
			}
		}
		return ""
	}
	if rule := broken(goawayState.awaited); rule != "" {
		t.Errorf("broken: %s", rule)
	}
	for name, change := range map[string]func(*goawayState, *time.Duration){
		"an old probe counts":       func(g *goawayState, _ *time.Duration) { g.probed = s },
		"a stopping server stays":   func(g *goawayState, _ *time.Duration) { g.answer = pool.OK },
		"an unready server stops":   func(g *goawayState, _ *time.Duration) { g.stopping = true },
		"GOAWAY ends every request": func(g *goawayState, _ *time.Duration) { g.gone = -lastStreams },
		"time stands still":         func(_ *goawayState, now *time.Duration) { *now = 0 },
	} {
		if broken(func(g goawayState, now time.Duration) bool { change(&g, &now); return g.awaited(now) }) == "" {
			t.Errorf("not caught: %s", name)
		}
	}
}
