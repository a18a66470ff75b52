package lb

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

func three(t *testing.T) (*testCA, [3]*apiServer) {
	ca := newCA(t)
	return ca, [3]*apiServer{newAPIServer(t, ca, "a"), newAPIServer(t, ca, "b"), newAPIServer(t, ca, "c")}
}

func TestSpreadsOverReadyBackends(t *testing.T) {
	ca, s := three(t)
	r := newRig(t, ca, Config{Source: sourceOf(s[:]...), Algorithm: "round-robin"})
	r.untilReady("a", "b", "c")
	got := r.names(30)
	for _, n := range []string{"a", "b", "c"} {
		if got[n] == 0 {
			t.Errorf("answers by backend: %v", got)
		}
	}
}

// The pool is renewed each second, which must not change whose turn it is.
func TestRoundRobinKeepsItsOrder(t *testing.T) {
	ca, s := three(t)
	r := newRig(t, ca, Config{Source: sourceOf(s[:]...), Algorithm: "round-robin", Check: Check{Kind: CheckNone}, SlowStart: -1})
	r.untilReady("a", "b", "c")
	var order strings.Builder
	for range 60 {
		r.age(time.Now())
		for name := range r.names(1) {
			order.WriteString(name)
		}
	}
	if got := order.String(); !strings.Contains(strings.Repeat("abc", 21), got) {
		t.Errorf("the connections went to %s", got)
	}
}

func TestKilledBackendCostsNoNewConnection(t *testing.T) {
	ca, s := three(t)
	r := newRig(t, ca, Config{Source: sourceOf(s[:]...)})
	r.untilReady("a")
	s[0].kill()
	if got := r.names(20); got["a"] != 0 {
		t.Errorf("a answered from the grave: %v", got)
	}
	r.until("a", "ejected")
	s[0].start()
	r.untilReady("a")
}

func TestRedBackendKeepsItsConnections(t *testing.T) {
	ca, s := three(t)
	r := newRig(t, ca, Config{Source: sourceOf(s[0], s[1])})
	r.untilReady("a", "b")
	clients := r.clientsByBackend(2)
	s[0].red.Store(true)
	r.until("a", "draining")
	if b := r.backend("a"); !strings.Contains(b.Why, "says 500: shutdown") {
		t.Errorf("why: %q", b.Why)
	}
	if got := r.names(10); got["a"] != 0 {
		t.Errorf("new connections went to the draining one: %v", got)
	}
	r.sendTo(clients["a"], "a")
	// The backend closes its listener while it finishes. Still nothing is cut.
	s[0].mu.Lock()
	_ = s[0].ln.Close()
	s[0].mu.Unlock()
	eventually(t, "probes to be refused or red on", func() bool { return r.backend("a").Probe.Failures > 6 })
	r.sendTo(clients["a"], "a")
	if n := r.Status().Counts.Cut; n != 0 {
		t.Errorf("%d connections cut", n)
	}
}

func TestFrozenBackendIsEjectedAndCut(t *testing.T) {
	ca, s := three(t)
	r := newRig(t, ca, Config{Source: sourceOf(s[0], s[1])})
	r.untilReady("a", "b")
	old := r.clientsByBackend(2)["a"]
	r.clientsByBackend(2) // these stay idle
	s[0].ln.freeze()
	// The request on the old connection fails soon instead of hanging. http.Client repeats it
	// over a new connection, which reaches the other backend.
	name, err := old.name()
	if err != nil || name != "b" {
		t.Errorf("request on the old connection: %q %v", name, err)
	}
	r.until("a", "ejected")
	if b := r.backend("a"); b.Probe.Answer != "silent" {
		t.Errorf("probe: %+v", b.Probe)
	}
	eventually(t, "the connections to be cut", func() bool { return r.backend("a").Connections == 0 })
	s[0].ln.unfreeze()
	r.untilReady("a")
}

// A backend whose etcd hangs answers, but can do nothing for its clients. If that lasts, its
// connections are reset. Those of a backend that is red for another reason stay.
func TestConnectionsOfABackendWithoutEtcdAreCutAtLast(t *testing.T) {
	t.Parallel()
	ca, s := three(t)
	r := newRig(t, ca, Config{Source: sourceOf(s[:]...)})
	clients := r.clientsByBackend(3)
	s[0].sick.Store(true)
	s[1].red.Store(true)
	r.until("b", "draining")
	eventually(t, "a's connections to be cut", func() bool { return r.backend("a").Connections == 0 })
	for name, want := range map[string]string{"a": "c", "b": "b"} {
		if got, err := clients[name].name(); got != want || err != nil {
			t.Errorf("the connection to %s at last: %q, %v, want %s", name, got, err, want)
		}
	}
}

// A backend that is too busy for its probes, but still serves its connections, is drained and
// not cut.
func TestBusyBackendIsNotCut(t *testing.T) {
	t.Parallel()
	ca, s := three(t)
	check := patient(ca)
	check.Timeout /= 2 // the test waits for it
	r := newRig(t, ca, Config{Source: sourceOf(s[0], s[1]), Check: check})
	r.untilReady("a", "b")
	old := r.clientsByBackend(2)["a"]
	s[0].hung.Store(true)
	eventually(t, "a to be drained", func() bool {
		r.sendTo(old, "a")
		return r.backend("a").State.String() == "draining"
	})
	if why := r.backend("a").Why; !strings.Contains(why, "still answers its clients") {
		t.Errorf("why: %s", why)
	}
	if n := r.Status().Counts.Cut; n != 0 {
		t.Errorf("%d connections cut", n)
	}
}

// With only one backend nothing is cut, because that would not help anybody.
func TestNothingIsCutWithoutAnAlternative(t *testing.T) {
	ca, s := three(t)
	r := newRig(t, ca, Config{Source: sourceOf(s[0])})
	r.untilReady("a")
	c := r.client()
	r.sendTo(c, "a")
	s[0].ln.freeze()
	r.until("a", "ejected")
	if err := r.Ready(); err == nil {
		t.Error("the balancer calls itself ready")
	}
	s[0].ln.unfreeze()
	r.untilReady("a")
	r.sendTo(c, "a")
	if st := r.Status(); st.Counts.Cut != 0 || st.Counts.Accepted != 1 {
		t.Errorf("the connection did not survive: %+v", st.Counts)
	}
}

func TestAllDownThenOneBack(t *testing.T) {
	ca, s := three(t)
	r := newRig(t, ca, Config{Source: sourceOf(s[:]...)})
	r.untilReady("a")
	for _, s := range s {
		s.kill()
	}
	r.until("c", "ejected")
	if _, err := r.client().name(); err == nil {
		t.Fatal("an answer although all are down")
	}
	s[2].start()
	// Before a probe notices, all backends are tried.
	r.answeredBy("c", 3)
}

func TestDrainAndUndrain(t *testing.T) {
	ca, s := three(t)
	r := newRig(t, ca, Config{Source: sourceOf(s[0], s[1]), SlowStart: -1, AdminSocket: filepath.Join(t.TempDir(), "run", "lb.sock")})
	r.untilReady("a", "b")
	admin := NewClient(r.cfg.AdminSocket)
	ctx := context.Background()
	if fi, err := os.Stat(r.cfg.AdminSocket); err != nil || fi.Mode().Perm() != 0o600 {
		t.Errorf("admin socket: %v %v", fi, err)
	}
	must.Do(t, admin.Drain(ctx, "a"))
	r.answeredBy("b", 10)
	st, err := admin.Status(ctx)
	if err != nil || !st.Backends[0].Drained || st.Backends[0].Usable || !st.Ready {
		t.Errorf("status: %+v %v", st, err)
	}
	must.Do(t, admin.Undrain(ctx, s[0].addr))
	eventually(t, "a to be used", func() bool { return r.names(5)["a"] > 0 })
	if err := admin.Drain(ctx, "nobody"); !errors.Is(err, ErrNoBackend) {
		t.Errorf("drain of an unknown backend: %v", err)
	}
	if err := admin.Suspect(ctx, "a"); err != nil {
		t.Error(err)
	}
}

func TestListFollowsFile(t *testing.T) {
	ca, s := three(t)
	file, state := filepath.Join(t.TempDir(), "list"), filepath.Join(t.TempDir(), "lb", "backends.json")
	writeFile(t, file, s[0].addr+",name=a\n")
	r := newRig(t, ca, Config{Source: File(file), StateFile: state, DrainTimeout: time.Hour})
	r.untilReady("a")
	old := r.client()
	r.sendTo(old, "a")
	writeFile(t, file, "# a goes\n"+s[1].addr+",name=b,weight=3\n")
	r.Reload()
	r.untilReady("b")
	r.answeredBy("b", 5)
	r.sendTo(old, "a")
	writeFile(t, file, "# nothing is listed\n"+"10.0.0.1\n")
	r.Reload()
	eventually(t, "the bad list to be refused", func() bool { return strings.Contains(r.Status().ListErr, "line 2") })
	r.answeredBy("b", 5)
	old.tr.CloseIdleConnections()
	eventually(t, "the removed backend to be forgotten", func() bool { return len(r.Status().Backends) == 1 })
	r.stop()

	// The kept list is used if the source has none.
	again := newRig(t, ca, Config{Source: File(file), StateFile: state})
	again.untilReady("b")
	if st := again.Status(); st.ListFrom != "disk" || st.ListErr == "" {
		t.Errorf("status: %+v", st)
	}
	writeFile(t, file, s[2].addr+",name=c\n")
	again.Reload()
	again.untilReady("c")
	if st := again.Status(); st.ListFrom != "source" || st.ListErr != "" {
		t.Errorf("status: %+v", st)
	}
}

func TestNamesAreResolved(t *testing.T) {
	ca, s := three(t)
	_, port, _ := net.SplitHostPort(s[0].addr)
	r := newRig(t, ca, Config{Source: Static([]Backend{{Name: "a", Address: "localhost:" + port}})})
	testwait.For(t, "a ready address", patience, func() error { return r.Ready() })
	r.answeredBy("a", 3)
	if b := r.Status().Backends[0]; b.Host != "localhost:"+port {
		t.Errorf("backend: %+v", b)
	}
}

// A backend that passes its probes, but fails connections, gets no more of them after the first
// few.
func TestLiarIsDistrusted(t *testing.T) {
	t.Parallel()
	ca, s := three(t)
	log := &lines{}
	r := newRig(t, ca, Config{
		Source: sourceOf(s[0], s[1]), Algorithm: "round-robin", Check: Check{Kind: CheckNone}, ReplayPlain: true,
		Logger: slog.New(slog.NewTextHandler(log, nil)),
	})
	r.untilReady("a", "b")
	began := time.Now()
	s[0].kill()
	r.names(20)
	eventually(t, "a to be distrusted", func() bool { return r.backend("a").Distrusted })
	if b := r.backend("a"); b.Usable || !strings.Contains(b.Why, "fails connections") || b.Since.Before(began) {
		t.Errorf("a is %+v", b)
	}
	s[0].start()
	eventually(t, "a to be trusted again", func() bool { return r.backend("a").Usable })
	eventually(t, "the log to say so", func() bool { return len(log.with("trusted again", "backend=a")) == 1 })
	if b := r.backend("a"); b.Distrusted || b.Since.After(began) || b.Why != "not checked" {
		t.Errorf("a is %+v", b)
	}
}

// The log says once that the last usable backend is lost, and once that there is one again.
func TestLogSaysWhenNothingIsReady(t *testing.T) {
	ca, s := three(t)
	log := &lines{}
	r := newRig(t, ca, Config{Source: sourceOf(s[0], s[1]), Logger: slog.New(slog.NewTextHandler(log, nil))})
	r.untilReady("a", "b")
	s[0].red.Store(true)
	r.until("a", "draining")
	if got := log.with("no backend is ready"); len(got) != 0 {
		t.Errorf("while b is ready: %q", got)
	}
	must.Do(t, r.Drain("b"))
	asks := s[0].asks.Load()
	eventually(t, "five more probes", func() bool { return s[0].asks.Load() > asks+5 })
	if got := log.with("level=WARN", "no backend is ready"); len(got) != 1 {
		t.Errorf("with none: %q", got)
	}
	s[0].red.Store(false)
	r.untilReady("a")
	if got := log.with("level=INFO", "a backend is ready"); len(got) != 2 { // the first one is from the start
		t.Errorf("with one: %q", got)
	}
	if b := r.backend("b"); b.Why != "drained by an operator" || !b.Since.After(r.backend("a").Since.Add(-time.Minute)) || b.Since.Before(r.Status().Started) {
		t.Errorf("b is %+v", b)
	}
}

// told collects a balancer's messages to its service manager.
type told struct {
	mu     sync.Mutex
	states []string
}

func (s *told) notify(state string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.states = append(s.states, state)
}

func (s *told) all() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return strings.Join(s.states, " ")
}

// The balancer tells the service manager that it is ready once it knows which backends are.
func TestReadyIsToldAfterTheFirstProbes(t *testing.T) {
	t.Parallel()
	ca, s := three(t)
	s[1].kill()           // a refused connection is an answer, too
	s[2].hung.Store(true) // silent for now
	check := quick(ca)
	check.Timeout = 2 * maxReadyDelay
	check.Every = check.Timeout / 20
	var told told
	r := newRig(t, ca, Config{Source: sourceOf(s[:]...), Check: check, Notify: told.notify})
	r.untilReady("a")
	eventually(t, "b's and c's first probes", func() bool { return r.backend("b").Probe.Failures > 0 && s[2].asks.Load() > 0 })
	if got := told.all(); got != "" {
		t.Errorf("it says %s while c is being asked", got)
	}
	r.answeredBy("a", 3) // new clients are served all the same
	s[2].hung.Store(false)
	eventually(t, "it to be ready", func() bool { return told.all() == "READY=1" })
	if r.backend("c").Probe.At.IsZero() {
		t.Error("c's probe was not waited for")
	}
	asks := s[0].asks.Load()
	eventually(t, "more probes", func() bool { return s[0].asks.Load() > asks+1 })
	if got := told.all(); got != "READY=1" {
		t.Errorf("it says %s", got)
	}
}

// Silent backends and host names without an address do not delay the start for long. A balancer
// that is stopped before it was ready never says that it is.
func TestReadyIsToldWithoutAnyBackend(t *testing.T) {
	t.Parallel()
	ca, s := three(t)
	s[0].ln.freeze()
	defer s[0].ln.unfreeze()
	var silent told
	r := newRig(t, ca, Config{Source: sourceOf(s[0]), Check: seldom(ca), Notify: silent.notify})
	eventually(t, "it to be ready", func() bool { return silent.all() == "READY=1" })
	if r.Ready() == nil {
		t.Error("the silent one is ready")
	}

	_, resolver := newDNS(t) // all look-ups fail
	var unknown told
	never := seldom(ca)
	never.Timeout = time.Hour
	newRig(t, ca, Config{Source: Static([]Backend{{Address: "api.example.test:1"}}), Resolver: resolver, Check: never, Notify: unknown.notify})
	eventually(t, "it to be ready", func() bool { return unknown.all() == "READY=1" })

	var stopped told
	r = newRig(t, ca, Config{Source: sourceOf(s[0]), Check: never, Notify: stopped.notify})
	r.untilTick(0) // it runs
	r.stop()
	if got := stopped.all(); got != "STOPPING=1" {
		t.Errorf("it said %s", got)
	}

	// Even if a probe may take very long.
	var late told
	b := must.Get(New(Config{Listeners: files(listener(t, "127.0.0.1:0")), Source: sourceOf(s[0]), Check: never, Notify: late.notify}))(t)
	defer b.engine.Close()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	b.announce(ctx, ctx, time.Millisecond)
	if got := late.all(); got != "READY=1" {
		t.Errorf("it said %q", got)
	}
}

func TestStopFinishesRequests(t *testing.T) {
	t.Parallel()
	ca, s := three(t)
	var told told
	r := newRig(t, ca, Config{Source: sourceOf(s[0]), Notify: told.notify, Watchdog: 300 * time.Millisecond})
	r.untilReady("a")
	r.sendTo(r.client(), "a")
	eventually(t, "a watchdog ping", func() bool {
		return strings.Contains(told.all(), "WATCHDOG=1") && strings.Contains(told.all(), "READY=1")
	})
	r.stop() // the quiet connection does not delay this
	once := slices.DeleteFunc(strings.Fields(told.all()), func(state string) bool { return state == "WATCHDOG=1" })
	if !slices.Equal(once, []string{"READY=1", "STOPPING=1"}) {
		t.Errorf("notified %s", told.all())
	}
	if _, err := net.Dial("tcp", r.addr); err == nil {
		t.Error("still accepts")
	}
}

func TestMetrics(t *testing.T) {
	ca, s := three(t)
	reg := prometheus.NewRegistry()
	r := newRig(t, ca, Config{Source: sourceOf(s[0]), Registerer: reg})
	r.untilReady("a")
	r.names(2)
	got := gathered(t, reg)
	if got["hactl_lb_accepted_total"] != 2 || got["hactl_lb_backend_usable"] != 1 || got["hactl_lb_backend_drained"] != 0 || len(got) < 15 {
		t.Errorf("metrics: %v", got)
	}
	// Each metric is in the manual.
	page := must.Get(os.ReadFile(filepath.Join("..", "..", "docs", "reference", "metrics.md")))(t)
	for name := range got {
		if !strings.Contains(string(page), "`"+strings.TrimPrefix(name, "hactl_lb_")) {
			t.Errorf("docs/reference/metrics.md does not name %s", name)
		}
	}
	must.Do(t, r.Drain("a"))
	if gathered(t, reg)["hactl_lb_backend_drained"] != 1 {
		t.Error("a drained backend is not told")
	}
}

// gathered returns the first value of each metric.
func gathered(t *testing.T, reg *prometheus.Registry) map[string]float64 {
	t.Helper()
	all := map[string]float64{}
	for _, f := range must.Get(reg.Gather())(t) {
		m := f.GetMetric()[0]
		all[f.GetName()] = m.GetCounter().GetValue() + m.GetGauge().GetValue()
	}
	return all
}

func TestNewRefuses(t *testing.T) {
	ca := newCA(t)
	ok := Static([]Backend{{Address: "127.0.0.1:1"}})
	for name, tc := range map[string]struct {
		change func(*Config)
		want   string
	}{
		"no listener":     {func(c *Config) { c.Listeners = nil }, "no address to listen on"},
		"no source":       {func(c *Config) { c.Source = nil }, "no source"},
		"no CA":           {func(c *Config) { c.Check.Roots = nil }, "no CA"},
		"check kind":      {func(c *Config) { c.Check.Kind = "icmp" }, `check "icmp": want https, tcp or none`},
		"check path":      {func(c *Config) { c.Check.Path = "readyz" }, "begins with /"},
		"interval":        {func(c *Config) { c.Check.Every = time.Microsecond }, "at least 10ms"},
		"timeout":         {func(c *Config) { c.Check.Timeout = time.Hour }, "at most 20 intervals"},
		"fall":            {func(c *Config) { c.Check.Fall = -1 }, "fall -1"},
		"rise":            {func(c *Config) { c.Check.Rise = 1000 }, "rise 1000"},
		"algorithm":       {func(c *Config) { c.Algorithm = "best" }, `algorithm "best"`},
		"no zone":         {func(c *Config) { c.Algorithm = "local-first" }, "own zone is missing"},
		"rebalance":       {func(c *Config) { c.Rebalance = 2 }, "rebalance 2"},
		"empty list":      {func(c *Config) { c.Source = Static(nil) }, "no backend in the list"},
		"data path":       {func(c *Config) { c.Data.MaxConns = -1 }, "max conns -1"},
		"drain timeout":   {func(c *Config) { c.DrainTimeout = -1 }, "drain timeout"},
		"source and disk": {func(c *Config) { c.Source = File("/nonexistent") }, "no such file"},
	} {
		t.Run(name, func(t *testing.T) {
			f := listener(t, "127.0.0.1:0")
			defer f.Close()
			cfg := Config{Listeners: []*os.File{f}, Source: ok, Check: Check{Roots: ca.pool}}
			tc.change(&cfg)
			if _, err := New(cfg); err == nil || !strings.Contains(err.Error(), tc.want) {
				t.Errorf("got %v, want %q", err, tc.want)
			}
		})
	}
}

func TestItselfAsBackendIsRefused(t *testing.T) {
	ca := newCA(t)
	for _, listen := range []string{"127.0.0.1:0", ":0"} {
		f := listener(t, listen)
		addr := addressOf(t, f)
		_, port, _ := net.SplitHostPort(addr)
		_, err := New(Config{Listeners: []*os.File{f}, Check: quick(ca), Source: Static([]Backend{{Address: "127.0.0.1:" + port}})})
		if err == nil || !strings.Contains(err.Error(), "would loop") {
			t.Errorf("listen on %s: %v", listen, err)
		}
		_ = f.Close()
	}
}
