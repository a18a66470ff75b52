package lb

import (
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/base/logging"
	"github.com/hactl/hactl/internal/lb/pool"
	"github.com/hactl/hactl/internal/lb/probe"
	"github.com/hactl/hactl/test/must"
)

// A backend that answers neither of two probes hangs only if nothing else speaks against it.
func TestDoubt(t *testing.T) {
	t0 := time.Unix(1000, 0)
	at := func(ms int) time.Time { return t0.Add(time.Duration(ms) * time.Millisecond) }
	const quiet = 500 * time.Millisecond
	for name, tc := range map[string]struct {
		suspicion
		now  int
		want bool
	}{
		"it hangs":                           {suspicion{sent: at(300), answered: at(5), heard: at(10), other: true}, 600, true},
		"it has no clients":                  {suspicion{sent: at(300), answered: at(5), other: true}, 800, true},
		"its clients are quiet":              {suspicion{sent: at(700), answered: at(205), heard: at(10), other: true}, 1000, false},
		"it sends to a client":               {suspicion{sent: at(300), answered: at(5), heard: at(400), other: true}, 600, false},
		"it sent something a moment ago":     {suspicion{sent: at(300), answered: at(5), heard: at(200), other: true}, 600, false},
		"it has sent something since, later": {suspicion{sent: at(300), answered: at(5), heard: at(400), other: true}, 1000, false},
		"it has answered a later probe":      {suspicion{sent: at(300), answered: at(450), heard: at(10), other: true}, 600, false},
		"nobody else answers":                {suspicion{sent: at(300), answered: at(5), heard: at(10)}, 600, false},
	} {
		if got := tc.hangs(at(tc.now), quiet); got != tc.want {
			t.Errorf("%s: %v, want %v", name, got, tc.want)
		}
	}
}

// A starved machine must not lose the connections of one backend after the other.
func TestOneEarlyJudgementAtATime(t *testing.T) {
	t0 := time.Unix(1000, 0)
	for name, tc := range map[string]struct {
		early   bool // another one was judged early
		patient time.Time
		fall    int
		want    bool
	}{
		"yes":                               {fall: 2, want: true},
		"another one was judged just now":   {early: true, fall: 2},
		"a judgement was wrong lately":      {patient: t0.Add(time.Minute), fall: 2},
		"a judgement was wrong long ago":    {patient: t0.Add(-time.Minute), fall: 2, want: true},
		"a user wants three silent answers": {fall: 3},
	} {
		b := &Balancer{cfg: Config{Check: Check{Fall: tc.fall}}, members: map[string]*member{"other": {early: tc.early}, "m": {}}, noEarlyVerdictUntil: tc.patient}
		if got := b.mayJudgeEarly(t0); got != tc.want {
			t.Errorf("%s: %v, want %v", name, got, tc.want)
		}
	}
}

// After a wrong judgement the balancer is patient.
func TestLearnsFromAWrongJudgement(t *testing.T) {
	t0 := time.Unix(1000, 0)
	for name, tc := range map[string]struct {
		early  bool
		answer pool.Answer
		after  time.Duration
		want   bool
	}{
		"answered after all":        {true, pool.OK, 700 * time.Millisecond, true},
		"not ready, but it answers": {true, pool.NotReady, 700 * time.Millisecond, true},
		"really frozen":             {true, pool.Silent, time.Second, false},
		"killed while it hung":      {true, pool.Gone, 700 * time.Millisecond, false},
		"frozen, and continues":     {true, pool.OK, 5 * time.Second, false},
		"not judged early":          {false, pool.OK, 700 * time.Millisecond, false},
	} {
		b := &Balancer{cfg: Config{Check: Check{Timeout: time.Second}}, log: logging.Discard()}
		m := &member{early: tc.early, silentSince: t0}
		b.learn(m, probe.Result{Answer: tc.answer}, t0.Add(tc.after))
		if got := b.noEarlyVerdictUntil.After(t0); got != tc.want || m.early {
			t.Errorf("%s: patient %v, want %v; still undecided: %v", name, got, tc.want, m.early)
		}
	}
}

// A backend that is judged early loses its old connections, and gets no new ones.
func TestEarlyJudgementCuts(t *testing.T) {
	t.Parallel()
	ca, s := three(t)
	r := newRig(t, ca, Config{Source: sourceOf(s[0], s[1]), Algorithm: "round-robin", Check: seldom(ca)})
	r.untilReady("a", "b")
	for range 2 {
		must.Get(r.client().name())(t)
	}
	a, b := r.member("a"), r.member("b")
	eventually(t, "a's last bytes to be old", func() bool { return time.Since(a.target.Heard()) > r.cfg.Check.Timeout })
	sent := time.Now().Add(-time.Since(a.target.Heard()) / 2) // neither has answered a probe since then
	if r.unanswered(a, time.Since(sent)) {
		t.Error("cut although nobody else has answered since")
	}
	r.observed(b, probe.Result{Answer: pool.OK, Why: "as the test says"})
	if !r.unanswered(a, time.Since(sent)) {
		t.Error("not cut")
	}
	r.mu.Lock()
	if r.mayJudgeEarly(time.Now()) {
		t.Error("another one can be judged before a's probe has ended")
	}
	r.mu.Unlock()
	eventually(t, "the connection to end", func() bool { return r.Status().Counts.Cut == 1 && r.backend("a").Connections == 0 })
	if a := r.backend("a"); a.State != pool.Ejected || !strings.Contains(a.Why, "two probes unanswered") {
		t.Errorf("state: %+v", a)
	}
	r.answeredBy("b", 3)
}

// Only checks that can ask a second question lead to early judgements.
func TestWhoIsAskedASecondQuestion(t *testing.T) {
	for kind, want := range map[CheckKind]bool{CheckHTTPS: true, CheckTCP: false, CheckNone: false} {
		b := &Balancer{cfg: Config{Check: Check{Kind: kind}}}
		if cfg := b.probing(&member{backend: Backend{Address: "127.0.0.1:1"}}); (cfg.Alive != nil) != want || (cfg.Hangs != nil) != want {
			t.Errorf("%s: second question %v, judgement %v; want %v", kind, cfg.Alive != nil, cfg.Hangs != nil, want)
		}
	}
}

func TestShortTroubleWithEtcdCutsNothing(t *testing.T) {
	now := time.Now()
	for name, c := range map[string]struct {
		state pool.State
		since time.Duration // zero: its etcd answers
		want  bool
	}{
		"for long":                     {pool.Draining, stuckTimeout + time.Millisecond, true},
		"for a moment":                 {pool.Draining, stuckTimeout / 2, false},
		"one probe only":               {pool.Ready, stuckTimeout + time.Millisecond, false},
		"it is draining, etcd is fine": {pool.Draining, 0, false},
	} {
		m := &member{}
		m.health.State = c.state
		if c.since > 0 {
			m.stuckSince = now.Add(-c.since)
		}
		if got := m.stuckTooLong(now); got != c.want {
			t.Errorf("%s: %v", name, got)
		}
	}
}

// If all backends have hung, the first one that returns must not cost the others their connections.
func TestFirstToReturnCutsNobody(t *testing.T) {
	t0 := time.Unix(1000, 0)
	at := func(ms int) time.Time { return t0.Add(time.Duration(ms) * time.Millisecond) }
	for name, c := range map[string]struct {
		ready, good int // the other backend's, while this one has hung since 1000
		want        bool
	}{
		"it was ready all the time": {0, 1100, true},
		"it has not answered since": {0, 900, false},
		"it has just returned":      {1300, 1400, false},
	} {
		other := &member{good: at(c.good)}
		other.health.State, other.health.Since = pool.Ready, at(c.ready)
		b := &Balancer{members: map[string]*member{"other": other}}
		if got := b.othersWork(at(1000), at(1500)); got != c.want {
			t.Errorf("%s: %v, want %v", name, got, c.want)
		}
		if answered := c.good > 1000; b.othersWork(at(1000), at(2500)) != answered {
			t.Errorf("%s, after a while: %v, want %v", name, !answered, answered)
		}
	}
}
