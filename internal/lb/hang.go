package lb

import (
	"time"

	"github.com/hactl/hactl/internal/lb/pool"
	"github.com/hactl/hactl/internal/lb/probe"
)

// A backend that hangs sends nothing at all, neither to its probes nor to its clients. One whose
// etcd hangs answers its probes, but not its clients' requests. Their connections are reset, in
// the second case after stuckTimeout, so that the clients reconnect instead of waiting. This
// happens only once another backend has answered a probe since the hang began. If all backends
// seem to hang, the fault may be ours, and a reset would not help anybody. Nor would it while they are
// overloaded (overload.go).

// stillServes reports whether m has sent something to a client since the silent probe was
// sent, or very recently. Then it is only too busy for the probe. It should get no new
// connections, but resetting the old ones would only move its load.
func (b *Balancer) stillServes(m *member, silent probe.Result, now time.Time) bool {
	return now.Sub(m.target.Heard()) < max(silent.Took, b.cfg.Check.Timeout/2)
}

// noteHang records since when m has not answered its probes, or its etcd has not answered it.
func (m *member) noteHang(r probe.Result, now time.Time) {
	note(&m.silentSince, r.Answer == pool.Silent, now.Add(-r.Took))
	// /readyz may wait for etcd twice, so a probe that timed out does not say that etcd is back.
	if r.Stuck || r.Verified || r.Answer == pool.OK || r.Answer == pool.Gone {
		note(&m.stuckSince, r.Stuck, now.Add(-r.Took))
	}
	if m.silentSince.IsZero() {
		m.hangs = false // unless it is stuck for too long, which is decided anew with each result
	}
}

// note sets since to began if a state begins, and to zero if it has ended.
func note(since *time.Time, is bool, began time.Time) {
	switch {
	case !is:
		*since = time.Time{}
	case since.IsZero():
		*since = began
	}
}

// hangsSince returns since when m's old connections have been useless; zero: they are not.
func (m *member) hangsSince() time.Time {
	if m.silentSince.IsZero() {
		return m.stuckSince
	}
	return m.silentSince
}

// stuckTooLong reports whether m's etcd has not answered it for so long that m's connections
// should be reset.
func (m *member) stuckTooLong(now time.Time) bool {
	return m.health.State != pool.Ready && !m.stuckSince.IsZero() && now.Sub(m.stuckSince) > stuckTimeout
}

// A usable backend is declared hung before Check.Timeout is over if all of this is true:
//
//   - it has answered neither a probe nor a follow-up request;
//   - it has sent its clients nothing since the probe, and nothing for half of Check.Timeout;
//   - another backend has answered since the probe was sent.
//
// That can be wrong: its machine may only have paused for half a second. So only one backend at a time
// is judged early, until its probe has ended. If the probe was answered after all, the balancer waits
// for the full Check.Timeout during the next earlyJudgementPause.

const (
	minUnanswered       = 2 // requests that the backend has not answered
	earlyJudgementPause = 10 * time.Minute
)

// suspicion is what is known of a backend that answers neither a probe nor a follow-up request.
type suspicion struct {
	sent     time.Time // the probe
	answered time.Time // when its last probe ended
	heard    time.Time // when it last sent something to a client
	other    bool      // another backend has answered since the probe was sent
}

// hangs reports whether the backend hangs. quiet is for how long a busy one may send nothing. If
// it had sent nothing for that long before the probe, either, its clients are quiet and prove
// nothing. Then only the time since the probe counts.
func (d suspicion) hangs(now time.Time, quiet time.Duration) bool {
	since := d.heard
	if d.sent.Sub(d.heard) >= quiet {
		since = d.sent
	}
	return !d.answered.After(d.sent) && !d.heard.After(d.sent) && now.Sub(since) >= quiet && d.other
}

// unanswered is called while m answers neither a probe nor a follow-up request, with the time
// since the probe. If m hangs, both count as failed, and unanswered returns true.
func (b *Balancer) unanswered(m *member, silent time.Duration) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	now := time.Now()
	b.callIfCutOff(silent, now)
	sent := now.Add(-silent)
	d := suspicion{sent: sent, answered: m.lastAt, heard: m.target.Heard(), other: b.answeredSince(sent, now)}
	if !m.usable(now) || !b.mayJudgeEarly(now) || !d.hangs(now, b.cfg.Check.Timeout/2) {
		return false
	}
	r := probe.Result{Answer: pool.Silent, Why: "two probes unanswered for " + silent.Round(10*time.Millisecond).String(), Took: silent}
	for range minUnanswered {
		b.count(m, r, now)
	}
	m.early = true
	return true
}

// mayJudgeEarly reports whether a backend may be taken to hang before Check.Timeout is over.
func (b *Balancer) mayJudgeEarly(now time.Time) bool {
	pending := b.anyMember(func(m *member) bool { return m.early })
	return !pending && b.cfg.Check.Fall <= minUnanswered && !now.Before(b.noEarlyVerdictUntil)
}

// learn compares an early judgement of m with r, the result of the next probe that has ended.
func (b *Balancer) learn(m *member, r probe.Result, now time.Time) {
	if !m.early {
		return
	}
	m.early = false
	if answered := r.Answer == pool.OK || r.Answer == pool.NotReady; answered && now.Sub(m.silentSince) < b.cfg.Check.Timeout {
		b.noEarlyVerdictUntil = now.Add(earlyJudgementPause)
		b.log.Info("backend did not hang, it was only slow; for a while only the check timeout counts", "backend", m.backend.Name, "for", earlyJudgementPause)
	}
}

// cutHanging resets the connections of the backends that hang, if another one has answered
// since. The caller holds mu.
func (b *Balancer) cutHanging(now time.Time) {
	for _, m := range b.members {
		if !m.hangs || !b.othersWork(m.hangsSince(), now) || b.postponesCut(m, now) {
			continue
		}
		m.hangs = false
		if n := m.target.Active(); n > 0 {
			b.log.Info("backend hangs, its connections are reset", "backend", m.backend.Name, "connections", n)
			b.engine.Cut(m.target)
			b.noteCut(m, now)
		}
	}
}

// othersWork reports whether the clients of a backend that has hung since then are better off
// elsewhere: another backend has answered since, and was ready before, or has been for a while.
// After a fault of all backends, the first one to return says nothing about the others.
func (b *Balancer) othersWork(then, now time.Time) bool {
	return b.anyMember(func(m *member) bool {
		steady := m.health.Since.Before(then) || now.Sub(m.health.Since) >= steadyAfter
		return m.usable(now) && m.good.After(then) && steady
	})
}

// answeredSince reports whether a usable backend has answered a probe since then.
func (b *Balancer) answeredSince(then, now time.Time) bool {
	return b.anyMember(func(m *member) bool { return m.usable(now) && m.good.After(then) })
}
