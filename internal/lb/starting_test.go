package lb

import (
	"cmp"
	"fmt"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/lb/dataplane"
	"github.com/hactl/hactl/internal/lb/pool"
	"github.com/hactl/hactl/internal/lb/probe"
)

// patientData lets clients wait for long, and look for another backend often.
var patientData = dataplane.Config{ReplayAfter: 50 * time.Millisecond, AnswerTimeout: time.Minute}

// waitingClient sends a request over a new connection, and checks that it gets no answer while the backend
// is probed three times. The function that it returns waits for the answer.
func (r *rig) waitingClient(backend string) (answer func() string) {
	r.tb.Helper()
	got, c := make(chan string, 1), r.client()
	go func() {
		name, err := c.name()
		got <- cmp.Or(strings.TrimSpace(name), fmt.Sprint(err))
	}()
	eventually(r.tb, "the client", func() bool { return r.engine.Open() > 0 || len(got) > 0 })
	before := r.backend(backend).Probe.Failures
	eventually(r.tb, "three probes", func() bool { return r.backend(backend).Probe.Failures >= before+3 })
	if len(got) > 0 {
		r.tb.Fatalf("a server that is starting has answered: %s", <-got)
	}
	return func() string { return <-got }
}

// One of the servers that the client waits for dies again, and it is not the last one that finishes.
func TestNoClientReachesAServerThatIsStarting(t *testing.T) {
	t.Parallel()
	ca, s := three(t)
	r := newRig(t, ca, Config{Source: sourceOf(s[:]...), Data: patientData})
	r.untilReady("a", "b", "c")
	for _, server := range s {
		server.kill()
		r.until(server.name, "ejected")
	}
	if name, err := r.client().name(); err == nil || r.Status().Counts.NoBackend != 1 {
		t.Errorf("while nobody listens, a client should fail at once: %q, %v", name, err)
	}
	for _, server := range s {
		server.boots.Store(true)
	}
	s[0].start()
	answer := r.waitingClient("a")
	s[1].start()
	r.until("b", "draining")
	s[0].kill()
	s[2].boots.Store(false)
	s[2].start()
	if got := answer(); got != "c" {
		t.Errorf("the answer: %s", got)
	}
}

func TestANewBalancerAsksBeforeItForwards(t *testing.T) {
	t.Parallel()
	ca, s := three(t)
	s[0].boots.Store(true)
	s[0].ln.freeze() // so that the client comes before the first answer
	r := newRig(t, ca, Config{Source: sourceOf(s[0]), Check: seldom(ca)})
	got, c := make(chan string, 1), r.client()
	go func() { name, _ := c.name(); got <- name }()
	eventually(t, "the client", func() bool { return r.backend("a").Connections == 1 })
	s[0].ln.unfreeze()
	eventually(t, "the first probe", func() bool { return r.backend("a").Probe.Failures > 0 })
	if sent := r.backend("a").BytesUp; sent > 0 {
		t.Errorf("the server has got %d bytes", sent)
	}
	s[0].boots.Store(false)
	r.observed(r.member("a"), answers['.'])
	if name := <-got; name != "a" {
		t.Errorf("the answer: %q", name)
	}
}

// A supervisor restarts a server in less time than there is between two probes.
func TestADeathIsNoticedWithoutAClient(t *testing.T) {
	t.Parallel()
	ca, s := three(t)
	r := newRig(t, ca, Config{Source: sourceOf(s[0]), Check: seldom(ca)})
	r.untilReady("a")
	s[0].ln.Close()
	s[0].ln.closeAll() // without TLS's goodbye
	eventually(t, "its clients to be held", func() bool { return r.holds("a") })
}

func TestAServerThatNeverGetsReadyIsReached(t *testing.T) {
	t.Parallel()
	ca, s := three(t)
	s[0].boots.Store(true)
	r := newRig(t, ca, Config{Source: sourceOf(s[0]), Data: patientData})
	answer, m := r.waitingClient("a"), r.member("a")
	r.mu.Lock()
	r.observe(m, probe.Result{Answer: pool.NotReady, Verified: true, Phase: pool.Finishing}, time.Now().Add(-time.Hour))
	r.mu.Unlock()
	if got := answer(); got != "Forbidden" {
		t.Errorf("the answer: %s", got)
	}
}

func TestAClientThatHasWaitedTooLongGetsNoAnswer(t *testing.T) {
	t.Parallel()
	ca, s := three(t)
	s[0].boots.Store(true)
	r := newRig(t, ca, Config{Source: sourceOf(s[0]), Data: dataplane.Config{ReplayAfter: 10 * time.Millisecond, AnswerTimeout: 200 * time.Millisecond}})
	if name, err := r.client().name(); err == nil || r.Status().Counts.NoAnswer != 1 {
		t.Errorf("the answer: %q, %v", name, err)
	}
}

// No request can carry this token, so every check fails, although the server works.
func TestAServerIsReachedIfOnlyItsChecksBreak(t *testing.T) {
	t.Parallel()
	ca, s := three(t)
	check := seldom(ca)
	check.Token = func() string { return "two\nlines" }
	r := newRig(t, ca, Config{Source: sourceOf(s[0]), Check: check})
	eventually(t, "the first probe", func() bool { return r.backend("a").Probe.Failures > 0 })
	m := r.member("a")
	r.mu.Lock()
	defer r.mu.Unlock()
	later := time.Now().Add(time.Hour)
	r.observe(m, m.last, later)
	if r.starts(m, later) {
		t.Errorf("its clients still wait after an hour of: %s", m.last.Why)
	}
}

// holds reports whether the backend's clients wait.
func (r *rig) holds(backend string) bool {
	m := r.member(backend)
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.starts(m, time.Now())
}

// These are somebody else's servers, of which the first never admits the checks.
func TestOnlyAServerThatWasReadyIsAwaited(t *testing.T) {
	t.Parallel()
	ca, s := three(t)
	s[0].boots.Store(true)
	check := quick(ca)
	check.Admitted = false
	r := newRig(t, ca, Config{Source: sourceOf(s[0], s[1]), Check: check})
	r.untilReady("b")
	for _, server := range s[:2] {
		server.kill()
		r.until(server.name, "ejected")
		server.boots.Store(true)
		server.start()
		r.until(server.name, "draining")
	}
	if r.holds("a") || !r.holds("b") {
		t.Errorf("clients wait for a: %v, for b: %v", r.holds("a"), r.holds("b"))
	}
}

// No probe of the successor gets an answer.
func TestASuccessorKnowsWhoHasStarted(t *testing.T) {
	ca, s := three(t)
	old := newRig(t, ca, Config{Source: sourceOf(s[0], s[1])})
	old.untilReady("a", "b")
	s[1].kill()
	old.until("b", "ejected")
	cmd := exec.Command("successor")
	old.HandOverStarts(cmd)
	name, value, _ := strings.Cut(cmd.Env[len(cmd.Env)-1], "=")
	t.Setenv(name, value)
	s[0].hung.Store(true)
	s[1].hung.Store(true)
	s[1].start()
	r := newRig(t, ca, Config{Source: sourceOf(s[0], s[1]), Check: seldom(ca), Successor: true, Starting: InheritedStarts()})
	if r.holds("a") || !r.holds("b") {
		t.Fatalf("clients wait for a: %v, for b: %v", r.holds("a"), r.holds("b"))
	}
	r.answeredBy("a", 3)
}
