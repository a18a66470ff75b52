package repair

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/hactl/hactl/internal/agent/etcdconn"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/lb"
	"github.com/hactl/hactl/internal/lease/etcdlock"
	"github.com/hactl/hactl/internal/status/event"
	"github.com/hactl/hactl/internal/units"
	"github.com/hactl/hactl/internal/watchdog"
	"github.com/hactl/hactl/test/etcdtest"
	"github.com/hactl/hactl/test/must"
)

// A host that has recovered is not rebooted, even if etcd could not be told yet.
func TestOnlyAMarkedHostReboots(t *testing.T) {
	now := time.Now()
	long, short := now.Add(-rebootAfter), now.Add(-rebootAfter+time.Second)
	for _, c := range []struct {
		what string
		s    markState
		want bool
	}{
		{"marked for long", markState{Mark: watchdog.Mark{On: true, Since: long}}, true},
		{"marked a moment ago", markState{Mark: watchdog.Mark{On: true, Since: short}}, false},
		{"well again", markState{Mark: watchdog.Mark{}}, false},
		{"marked, nobody knows since when", markState{Mark: watchdog.Mark{On: true}}, false},
		{"rebooted a moment ago", markState{Mark: watchdog.Mark{On: true, Since: long}, Rebooted: now.Add(-time.Minute)}, false},
	} {
		if got := c.s.mayReboot(rebootAfter, now); got != c.want {
			t.Errorf("%s: %v", c.what, got)
		}
	}
}

// A machine that was removed has nothing to hand over: its member fails as expected.
func TestARemovedMachineIsNotMarked(t *testing.T) {
	dir, units := t.TempDir(), []watchdog.TargetStatus{{Unit: "hactl-etcd", Action: watchdog.Action{Kind: watchdog.Hold, Reason: watchdog.Crashing}}}
	for _, c := range []struct {
		state etcddata.State
		want  int
	}{{"", 1}, {etcddata.Used, 1}, {etcddata.Removed, 0}} {
		if c.state != "" {
			writeIntent(t, dir, c.state, "a", "b")
		}
		if got := unlessRemoved(dir, units); len(got) != c.want {
			t.Errorf("%q: %d units count, want %d", c.state, len(got), c.want)
		}
	}
}

// host is one master as a Quarantine sees it.
type host struct {
	units   map[string]bool // unit → whether it runs
	drained map[string]bool
	ill     bool
	log     []string
	busy    func() // called while a unit starts or stops; may be nil
}

func (h *host) Units(context.Context) ([]units.State, error) {
	var out []units.State
	for u, runs := range h.units {
		s := units.State{Name: u, Active: units.Inactive}
		if runs {
			s.Active, s.MainPID = units.Active, 7
		}
		out = append(out, s)
	}
	return out, nil
}

func (h *host) Start(_ context.Context, u string) error { return h.set(u, true, "start ") }
func (h *host) Stop(_ context.Context, u string) error  { return h.set(u, false, "stop ") }

func (h *host) set(unit string, runs bool, verb string) error {
	if h.busy != nil {
		h.busy()
	}
	h.units[unit], h.log = runs, append(h.log, verb+unit)
	return nil
}
func (h *host) Restart(context.Context, string, bool) error { return errors.New("not asked for") }
func (h *host) Signal(context.Context, string, syscall.Signal) error {
	return errors.New("not asked for")
}
func (h *host) Drain(_ context.Context, b string) error   { h.drained[b] = true; return nil }
func (h *host) Undrain(_ context.Context, b string) error { delete(h.drained, b); return nil }

func (h *host) targets() []watchdog.TargetStatus {
	a := watchdog.Action{Kind: watchdog.None, Reason: watchdog.Healthy}
	if h.ill {
		a = watchdog.Action{Kind: watchdog.Hold, Reason: watchdog.BudgetUsed, Detail: "5 restarts"}
	}
	return []watchdog.TargetStatus{{Unit: "kube-apiserver", Action: a}, {Unit: "hactl-etcd", Action: watchdog.Action{Kind: watchdog.None, Reason: watchdog.Healthy}}}
}

func newHost(t *testing.T, client *clientv3.Client, name string) (*host, *Quarantine) {
	t.Helper()
	h := &host{units: map[string]bool{"podmaster@kube-scheduler": true, "podmaster@other": true}, drained: map[string]bool{}}
	dir := t.TempDir()
	return h, &Quarantine{
		Client: client, Self: name, Masters: func() int { return 3 }, Singletons: []string{"kube-scheduler", "other"}, File: filepath.Join(dir, "mark.json"),
		StateDir: dir, Units: h.targets, Manager: h, Balancer: h, Record: func(event.Event) {},
	}
}

// clock is the time of the hosts of a test.
type clock struct{ now time.Time }

// steps lets each of all take a step every second.
func (c *clock) steps(ctx context.Context, seconds int, all ...*Quarantine) {
	for range seconds {
		c.now = c.now.Add(time.Second)
		for _, m := range all {
			m.step(ctx, c.now)
		}
	}
}

// candidate adds a candidate for a singleton.
func candidate(t *testing.T, etcd *etcdtest.Cluster, singleton, name string) {
	t.Helper()
	client := must.Get(etcdlock.Dial(etcdlock.Config{Endpoints: etcd.Endpoints(), TLS: etcd.TLS()}))(t)
	t.Cleanup(func() { _ = client.Close() })
	lock := must.Get(client.Lock(singleton))(t)
	p := must.Get(lock.Register(t.Context(), etcdlock.Candidate{Name: name, ID: name + "-1", Host: name}, func(etcdlock.Candidate) bool { return true }))(t)
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() { defer close(done); _ = p.Run(ctx) }()
	t.Cleanup(func() { cancel(); <-done })
}

// If restarts do not help a host, every balancer drains it, and singletons with other candidates
// leave it. When the host is healthy again, everything is undone, even if the agent was restarted
// in the meantime.
func TestSingletonsLeaveAMarkedHost(t *testing.T) {
	etcd := etcdtest.Start(t, 1, etcdtest.Options{})
	client := etcd.Client()
	h1, m1 := newHost(t, client, "m1")
	h2, m2 := newHost(t, client, "m2")
	candidate(t, etcd, "kube-scheduler", "m2")
	candidate(t, etcd, "other", "m1")       // there is no other candidate for this one
	c := &clock{time.Now().Add(-time.Hour)} // Run, below, reads the real clock
	// Units take a while. By then, the status and the host's own balancer are right, even if the watch is late.
	settled := func(q *Quarantine, quarantined bool) {
		q.Marks = &etcdconn.Changes{Client: client}
		q.Marks.Due(c.now) // it has just read them
		h1.busy = func() {
			if (q.Reason() != "") != quarantined || h1.drained["m1"] != quarantined {
				t.Errorf("while a singleton moves, the status says %q, and the balancer has drained %v", q.Reason(), h1.drained)
			}
		}
	}
	h1.ill = true
	settled(m1, true)
	c.steps(t.Context(), 119, m1, m2)
	if len(h1.drained)+len(h2.drained) > 0 || len(h1.log) > 0 {
		t.Errorf("before two minutes are over: drained %v %v, %v", h1.drained, h2.drained, h1.log)
	}
	c.steps(t.Context(), 3, m1, m2)
	for _, h := range []*host{h1, h2} {
		if got := slices.Collect(maps.Keys(h.drained)); !slices.Equal(got, []string{"m1"}) {
			t.Errorf("drained: %v, want m1", got)
		}
	}
	if got := strings.Join(h1.log, ", "); got != "stop podmaster@kube-scheduler" {
		t.Errorf("did %q: want that only the singleton that another waits for leaves", got)
	}
	h1.ill = false
	_, reborn := newHost(t, client, "m1")
	reborn.File, reborn.Units, reborn.Manager, reborn.Balancer = m1.File, h1.targets, h1, h1
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	must.Do(t, reborn.Run(ctx)) // reads its file
	c.now = reborn.state.Mark.WellSince
	c.steps(t.Context(), 59, reborn, m2)
	if got := strings.Join(h1.log, ", "); got != "stop podmaster@kube-scheduler" || !h1.drained["m1"] || !h2.drained["m1"] {
		t.Errorf("well for less than a minute: did %q, drained %v %v", got, h1.drained, h2.drained)
	}
	settled(reborn, false)
	c.steps(t.Context(), 1, reborn, m2)
	if len(h1.drained)+len(h2.drained) > 0 {
		t.Errorf("well for a minute: drained %v %v", h1.drained, h2.drained)
	}
	if got := strings.Join(h1.log, ", "); got != "stop podmaster@kube-scheduler, start podmaster@kube-scheduler" {
		t.Errorf("did %q", got)
	}
}

// strict is a balancer that only accepts drains which were recorded beforehand, and only knows
// m1.
type strict struct {
	t       *testing.T
	file    string
	drained bool
	asked   int // to undrain
}

func (s *strict) Drain(_ context.Context, b string) error {
	if data, err := os.ReadFile(s.file); err != nil || !strings.Contains(string(data), `"`+b+`"`) {
		s.t.Errorf("%s is drained before that is written down: %s, %v", b, data, err)
	}
	if b != "m1" {
		return lb.ErrNoBackend
	}
	s.drained = true
	return nil
}

func (s *strict) Undrain(_ context.Context, b string) error {
	s.asked++
	if b != "m1" {
		return lb.ErrNoBackend
	}
	s.drained = false
	return nil
}

// A balancer remains drained until somebody undrains it, so an agent must know of it even if it
// was killed between two lines. Backends that the balancer does not have are dropped.
func TestDrainsAreRecordedBeforehand(t *testing.T) {
	client := etcdtest.Start(t, 1, etcdtest.Options{}).Client()
	_, m := newHost(t, client, "m3")
	s := &strict{t: t, file: m.File}
	m.Balancer = s
	for _, name := range []string{"m1", "gone"} {
		must.Get(client.Put(t.Context(), markPrefix+name, "ill"))(t)
	}
	now := time.Now()
	m.drainMarked(t.Context(), now)
	if !s.drained || len(m.state.Drained) != 2 {
		t.Errorf("drained %v, written down %v", s.drained, m.state.Drained)
	}
	must.Get(client.Delete(t.Context(), markPrefix, clientv3.WithPrefix()))(t)
	for range 2 {
		now = now.Add(time.Second)
		m.drainMarked(t.Context(), now)
	}
	if s.drained || len(m.state.Drained) != 0 || s.asked != 2 {
		t.Errorf("drained %v, written down %v, asked %d times, want each once", s.drained, m.state.Drained, s.asked)
	}
}

// Only a minority of the masters can be marked, whichever fail.
func TestMostMastersStayUnmarked(t *testing.T) {
	etcd := etcdtest.Start(t, 1, etcdtest.Options{})
	client := etcd.Client()
	h1, m1 := newHost(t, client, "m1")
	h2, m2 := newHost(t, client, "m2")
	h1.ill, h2.ill = true, true
	(&clock{time.Now()}).steps(t.Context(), 130, m1, m2)
	marks, err := client.Get(t.Context(), markPrefix, clientv3.WithPrefix())
	if err != nil || len(marks.Kvs) != 1 {
		t.Errorf("%d marks, %v; want one of three masters", len(marks.Kvs), err)
	}
	if len(h1.drained) != 1 || len(h2.drained) != 1 {
		t.Errorf("drained: %v and %v, want one", h1.drained, h2.drained)
	}
	if m1.marked.Load() == nil || m2.marked.Load() != nil {
		t.Errorf("status shows %+v and %+v, want only the one that is drained", m1.marked.Load(), m2.marked.Load())
	}
	if m2.refused != errTooMany.Error() {
		t.Errorf("the second was refused with %q", m2.refused)
	}
}

// Two disks are full for so long that both hosts give up, which etcd, without a quorum, cannot be
// told. When the quorum returns, they work again, or one does.
func TestHostsThatWorkAgainAreNotQuarantined(t *testing.T) {
	client := etcdtest.Start(t, 1, etcdtest.Options{}).Client()
	noQuorum, cancel := context.WithCancel(t.Context())
	cancel()
	h1, m1 := newHost(t, client, "m1")
	_, m2 := newHost(t, client, "m2")
	now, ended := time.Now(), map[*Quarantine]time.Time{}
	for _, m := range []*Quarantine{m1, m2} {
		m.Units = func() []watchdog.TargetStatus {
			return []watchdog.TargetStatus{{Unit: "hactl-etcd", Action: watchdog.Action{Kind: watchdog.Hold, Reason: watchdog.Crashing}, Ended: ended[m]}}
		}
	}
	steps := func(ctx context.Context, seconds int, ending ...*Quarantine) {
		for range seconds {
			now = now.Add(time.Second)
			for _, m := range ending {
				ended[m] = now
			}
			m1.step(ctx, now)
			m2.step(ctx, now)
		}
	}
	steps(noQuorum, 180, m1, m2)
	steps(t.Context(), 3, m1, m2) // the watchdog learns of the last ends late
	steps(t.Context(), 30)
	if len(h1.drained) > 0 || m1.marked.Load() != nil || m2.marked.Load() != nil {
		t.Errorf("both work: drained %v, status shows %+v and %+v", h1.drained, m1.marked.Load(), m2.marked.Load())
	}
	steps(t.Context(), 2, m2)
	if !maps.Equal(h1.drained, map[string]bool{"m2": true}) {
		t.Errorf("m2 fails again: drained %v", h1.drained)
	}
}

// A single master has no other that could take over its work.
func TestASingleMasterIsNotMarked(t *testing.T) {
	etcd := etcdtest.Start(t, 1, etcdtest.Options{})
	h, m := newHost(t, etcd.Client(), "m1")
	m.Masters, h.ill = func() int { return 1 }, true
	(&clock{time.Now()}).steps(t.Context(), 125, m)
	if len(h.drained) > 0 || len(h.log) > 0 {
		t.Errorf("drained %v, did %v", h.drained, h.log)
	}
}

// Two hosts never reboot within a short time, and one that does not recover not again for a day.
func TestReboot(t *testing.T) {
	etcd := etcdtest.Start(t, 1, etcdtest.Options{})
	client := etcd.Client()
	must.Do(t, claimReboot(t.Context(), client, "m1"))
	if err := claimReboot(t.Context(), client, "m2"); err == nil || !strings.Contains(err.Error(), "m1 rebooted") {
		t.Errorf("a second host: %v", err)
	}
	h, m := newHost(t, client, "m1")
	h.ill = true
	reboots, refuse := 0, fmt.Errorf("no")
	m.Reboot = func(context.Context) error { reboots++; return refuse }
	c := &clock{time.Now()}
	steps := func(seconds int) { c.steps(t.Context(), seconds, m) }
	if steps(120 + 299); reboots != 0 {
		t.Errorf("%d reboots before it was marked for 5 minutes", reboots)
	}
	steps(2 + 59)
	early := reboots
	steps(1)
	if early != 1 || reboots != 2 {
		t.Errorf("%d tries until 59s after a refusal, and %d a second later; want 1 and 2", early, reboots)
	}
	refuse = nil
	if steps(60); reboots != 3 {
		t.Errorf("%d tries, want the third to be permitted", reboots)
	}
	if steps(300); reboots != 3 {
		t.Errorf("%d: it rebooted again within a day", reboots)
	}
}
