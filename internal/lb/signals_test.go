package lb

import (
	"bufio"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/lb/pool"
	"github.com/hactl/hactl/internal/lb/probe"
	"github.com/hactl/hactl/test/must"
)

func files(fs ...*os.File) []*os.File { return fs }

// lines is a log that tests can search.
type lines struct {
	mu  sync.Mutex
	all []string
}

func (l *lines) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.all = append(l.all, string(p))
	return len(p), nil
}

func (l *lines) with(parts ...string) (found []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
next:
	for _, line := range l.all {
		for _, p := range parts {
			if !strings.Contains(line, p) {
				continue next
			}
		}
		found = append(found, line)
	}
	return found
}

// A change of state is logged once, however many probes have the same result.
func TestOneLogLineAStateChange(t *testing.T) {
	t.Parallel()
	ca, s := three(t)
	log := &lines{}
	r := newRig(t, ca, Config{Source: sourceOf(s[0], s[1]), Logger: slog.New(slog.NewTextHandler(log, nil))})
	r.untilReady("a", "b")
	s[0].kill()
	r.until("a", "ejected")
	eventually(t, "ten more bad probes", func() bool { return r.backend("a").Probe.Failures > 10 })
	s[0].start()
	r.untilReady("a")
	asks := s[0].asks.Load()
	eventually(t, "ten more good probes", func() bool { return s[0].asks.Load() > asks+10 })
	for _, change := range []string{"from=starting to=ready", "from=ready to=ejected", "from=ejected to=ready"} {
		if got := log.with("backend=a", change); len(got) != 1 || !strings.Contains(got[0], "why=") {
			t.Errorf("%s: %q", change, got)
		}
	}
	if got := log.with("backend=a"); len(got) != 4 { // including "backend added"
		t.Errorf("%d lines of a: %q", len(got), got)
	}
}

// seldom returns checks so rare that within a test only a signal causes a probe.
func seldom(ca *testCA) Check {
	c := quick(ca)
	c.Every, c.Timeout = time.Hour, 5*time.Second // the first probe must succeed even on a busy machine
	return c
}

// onlySilence is a ReplayAfter that a test can wait for, and that a healthy backend on a busy machine meets.
const onlySilence = 3 * time.Second

// A refused connection causes a probe of the backend at once.
func TestTroubleBringsAProbe(t *testing.T) {
	t.Parallel()
	ca, s := three(t)
	r := newRig(t, ca, Config{Source: sourceOf(s[0], s[1]), Algorithm: "round-robin", Check: seldom(ca)})
	r.untilReady("a", "b")
	s[0].kill()
	eventually(t, "a to fail a probe", func() bool {
		r.names(1)
		return r.backend("a").Probe.Answer == pool.Gone.String()
	})
	// Silence also causes one, although that connection goes to another backend.
	quickly := Config{Source: sourceOf(s[1], s[2]), Algorithm: "round-robin", Check: seldom(ca)}
	quickly.Data.ReplayAfter = onlySilence
	r = newRig(t, ca, quickly)
	r.untilReady("b", "c")
	s[2].ln.freeze()
	defer s[2].ln.unfreeze()
	eventually(t, "c to fail a probe", func() bool {
		r.names(1)
		return r.backend("c").Probe.Failures > 0
	})
}

// Any failure before the first byte causes a probe of the backend at once.
func TestEveryKindOfTroubleBringsAProbe(t *testing.T) {
	t.Parallel()
	for name, handle := range map[string]func(*net.TCPConn){
		"refused": nil,
		"reset":   func(c *net.TCPConn) { _ = c.SetLinger(0) },
		"ended":   func(c *net.TCPConn) { _ = c.Close() },
		"silent":  func(c *net.TCPConn) { _, _ = io.Copy(io.Discard, c) },
	} {
		t.Run(name, func(t *testing.T) {
			cfg := Config{
				Source:    Static([]Backend{{Name: "bad", Address: tcpServer(t, handle)}, {Name: "good", Address: echoServer(t)}}),
				Algorithm: "round-robin", Check: Check{Kind: CheckNone, Every: time.Hour}, ReplayPlain: true,
			}
			cfg.Data.ReplayAfter = onlySilence
			r := newRig(t, nil, cfg)
			r.untilReady("bad", "good")
			first := r.backend("bad").Probe.At
			eventually(t, "a second probe", func() bool {
				c := must.Get(net.Dial("tcp", r.addr))(t)
				defer c.Close()
				say(t, c, "hello") // the other backend answers
				return r.backend("bad").Probe.At.After(first)
			})
		})
	}
}

// tcpServer listens and calls handle for each connection. Without handle it refuses them.
func tcpServer(t *testing.T, handle func(*net.TCPConn)) string {
	t.Helper()
	ln := must.Get(net.Listen("tcp", "127.0.0.1:0"))(t)
	if handle == nil {
		_ = ln.Close()
	} else {
		serve(t, ln, func(c net.Conn) { handle(c.(*net.TCPConn)) })
	}
	return ln.Addr().String()
}

// A backend that hangs does not delay the probes of the others.
func TestProbesRunSideBySide(t *testing.T) {
	ca, s := three(t)
	r := newRig(t, ca, Config{Source: sourceOf(s[:]...)})
	r.untilReady("a", "b", "c")
	s[0].ln.freeze()
	defer s[0].ln.unfreeze()
	b, c := s[1].asks.Load(), s[2].asks.Load()
	eventually(t, "a probe of a to fail", func() bool { return r.backend("a").Probe.Failures > 0 })
	// Its timeout is ten intervals. One after the other, the backends would have been probed
	// only once each.
	if b, c = s[1].asks.Load()-b, s[2].asks.Load()-c; b < 3 || c < 3 {
		t.Errorf("meanwhile b was asked %d times and c %d times", b, c)
	}
}

// Suspect causes a probe and nothing else.
func TestSuspectOnlyBringsAProbe(t *testing.T) {
	ca, s := three(t)
	r := newRig(t, ca, Config{Source: sourceOf(s[0], s[1]), Check: seldom(ca)})
	r.untilReady("a")
	asks := s[0].asks.Load()
	must.Do(t, r.Suspect("a"))
	if b := r.backend("a"); b.State != pool.Ready || !b.Usable {
		t.Errorf("the rumour alone changed it: %+v", b)
	}
	eventually(t, "a probe", func() bool { return s[0].asks.Load() > asks })
	if b := r.backend("a"); b.State != pool.Ready || !b.Usable {
		t.Errorf("a good probe after a rumour: %+v", b)
	}
}

func TestSlowStartAndBackOff(t *testing.T) {
	now := time.Now()
	for _, tc := range []struct {
		returned time.Time
		over     time.Duration
		want     float64
	}{
		{time.Time{}, 10 * time.Second, 1}, // it has not returned
		{now, 10 * time.Second, .1},
		{now.Add(-5 * time.Second), 10 * time.Second, .5},
		{now.Add(-11 * time.Second), 10 * time.Second, 1},
		{now, -1, 1}, // turned off
	} {
		m := &member{returned: tc.returned}
		if got := m.ramp(now, tc.over); got != tc.want {
			t.Errorf("returned %v ago, over %v: %v, want %v", now.Sub(tc.returned), tc.over, got, tc.want)
		}
	}
	ca, s := three(t)
	r := newRig(t, ca, Config{Source: sourceOf(s[0], s[1])})
	r.untilReady("a", "b")
	for name, tc := range map[string]struct {
		state pool.State
		since time.Duration
		want  int
	}{
		"ready":           {pool.Ready, time.Hour, 1},
		"just ejected":    {pool.Ejected, time.Second, 1},
		"long dead":       {pool.Ejected, time.Hour, slowFactor},
		"drains for long": {pool.Draining, time.Hour, 1},
	} {
		m := &member{health: pool.Health{State: tc.state, Since: now.Add(-tc.since)}}
		r.mu.Lock()
		got := r.probeFactor(m, now)
		r.mu.Unlock()
		if got != tc.want {
			t.Errorf("%s: asked at a %d-th of the pace, want %d", name, got, tc.want)
		}
	}
	s[0].kill()
	s[1].kill()
	r.until("a", "ejected")
	r.until("b", "ejected")
	r.mu.Lock()
	defer r.mu.Unlock()
	if got := r.probeFactor(&member{health: pool.Health{State: pool.Ejected, Since: now.Add(-time.Hour)}}, now); got != 1 {
		t.Error("the first one back is not looked for at full pace, though there is no other")
	}
}

// The own zone is preferred, and others are used if it has no backend.
func TestZoneIsPreferred(t *testing.T) {
	ca, s := three(t)
	r := newRig(t, ca, Config{Algorithm: pool.LocalFirst, Zone: "z1", SlowStart: -1, Source: Static([]Backend{
		{Name: "a", Address: s[0].addr, Zone: "z1"}, {Name: "b", Address: s[1].addr, Zone: "z2"}, {Name: "c", Address: s[2].addr},
	})})
	r.untilReady("a", "b", "c")
	r.answeredBy("a", 10)
	s[0].kill()
	if got := r.names(10); got["a"] != 0 { // even before a probe has noticed
		t.Errorf("answers: %v", got)
	}
	r.until("a", "ejected")
	s[0].start()
	eventually(t, "a to be used again", func() bool { return r.backend("a").Usable })
	r.answeredBy("a", 10)
}

// overloadedForAWhile makes two backends silent at the same time. One of them sends something
// before the other is ready again. It is cut only when it falls silent once more and the other
// one answers.
func overloadedForAWhile(t *testing.T) {
	ca, s := three(t)
	r := newRig(t, ca, Config{Source: sourceOf(s[0], s[1]), Algorithm: "round-robin", Check: seldom(ca)})
	r.untilReady("a", "b")
	old := r.clientsByBackend(2)
	eventually(t, "its last bytes to be old", func() bool { return time.Since(r.member("b").target.Heard()) > r.cfg.Check.Timeout })
	a, b := r.member("a"), r.member("b")
	says := func(m *member, answers ...pool.Answer) {
		for _, x := range answers {
			r.observed(m, probe.Result{Answer: x, Why: "as the test says", Took: 100 * time.Millisecond})
		}
	}
	says(b, pool.Silent, pool.Silent)
	r.untilTick(0)
	says(b, pool.NotReady)
	says(a, pool.OK)
	r.untilTick(0)
	if n := r.Status().Counts.Cut; n != 0 || r.backend("b").Connections != 1 {
		t.Errorf("%d connections cut of a backend that has answered since", n)
	}
	says(b, pool.Silent, pool.Silent)
	r.untilTick(0)
	if n := r.Status().Counts.Cut; n != 0 {
		t.Errorf("%d connections cut, though nobody else has answered since", n)
	}
	says(a, pool.OK)
	eventually(t, "it to be cut", func() bool { return r.Status().Counts.Cut == 1 })
	r.sendTo(old["a"], "a")
}

// On an overloaded machine no backend seems to answer in time. So one that seems to hang is cut
// only after another one has answered.
func TestOverloadCutsNobody(t *testing.T) {
	t.Parallel()
	t0 := time.Unix(1000, 0)
	at := func(ms int) time.Time { return t0.Add(time.Duration(ms) * time.Millisecond) }
	ready := pool.Health{State: pool.Ready}
	other := &member{health: ready}
	b := &Balancer{members: map[string]*member{"hangs": {health: pool.Health{State: pool.Ejected}, good: at(900)}, "other": other}}
	overloadedForAWhile(t)
	for name, tc := range map[string]struct {
		good, silent time.Time
		health       pool.Health
		want         bool
	}{
		"it answered before the silence began":       {at(400), at(500), ready, false},
		"it has answered since":                      {at(600), at(500), ready, true},
		"it has answered since, and was ejected now": {at(600), at(500), pool.Health{State: pool.Ejected}, false},
	} {
		other.good, other.health = tc.good, tc.health
		if got := b.answeredSince(tc.silent, at(2000)); got != tc.want {
			t.Errorf("%s: %v, want %v", name, got, tc.want)
		}
	}
}

// Clients on IPv6, backends on a unix socket and on IPv6, and connections of which only one
// direction is closed.
func TestFamiliesAndHalfClose(t *testing.T) {
	path := filepath.Join(t.TempDir(), "b.sock")
	var list []Backend
	for _, at := range []struct{ network, address string }{{"unix", path}, {"tcp", "[::1]:0"}} {
		ln := must.Get(net.Listen(at.network, at.address))(t)
		name, address := at.network, ln.Addr().String()
		if at.network == "unix" {
			address = "unix:" + path
		}
		list = append(list, Backend{Name: name, Address: address})
		serve(t, ln, func(c net.Conn) { // answers after the client has closed its direction
			data, _ := io.ReadAll(c)
			fmt.Fprintf(c, "%s has read %d", name, len(data))
		})
	}
	for _, listen := range []string{"[::1]:0", ":0", "unix:" + filepath.Join(t.TempDir(), "front.sock")} {
		r := newRig(t, nil, Config{Listeners: files(listener(t, listen)), Source: Static(list), Check: Check{Kind: CheckTCP}, Algorithm: "round-robin"})
		r.untilReady("unix", "tcp")
		network, address := "tcp", r.addr
		if p, ok := strings.CutPrefix(address, "unix:"); ok {
			network, address = "unix", p
		}
		heard := map[string]int{}
		for range 4 {
			c := must.Get(net.Dial(network, address))(t)
			_ = c.SetDeadline(time.Now().Add(patience))
			_, _ = c.Write(make([]byte, 300_000))
			_ = c.(interface{ CloseWrite() error }).CloseWrite()
			said := must.Get(io.ReadAll(bufio.NewReader(c)))(t)
			heard[string(said)]++
			_ = c.Close()
		}
		if heard["unix has read 300000"] != 2 || heard["tcp has read 300000"] != 2 {
			t.Errorf("front %s: %v", listen, heard)
		}
		r.stop()
	}
}

func TestTheOnlyBackendIsProbedLessWhileItIsSlow(t *testing.T) {
	for _, c := range []struct {
		members map[string]*member
		took    time.Duration
		want    int
	}{
		{map[string]*member{"a": nil}, 10 * time.Millisecond, 1},
		{map[string]*member{"a": nil}, 200 * time.Millisecond, slowFactor},
		{map[string]*member{"a": nil, "b": nil}, 200 * time.Millisecond, 1}, // failover must not get slower
	} {
		b := &Balancer{cfg: Config{Check: Check{Timeout: time.Second}}, members: c.members}
		if got := b.probeFactor(&member{last: probe.Result{Took: c.took}}, time.Now()); got != c.want {
			t.Errorf("%d backends, an answer after %v: %d", len(c.members), c.took, got)
		}
	}
}
