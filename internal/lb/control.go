package lb

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/hactl/hactl/internal/base/beat"
	"github.com/hactl/hactl/internal/lb/dataplane"
	"github.com/hactl/hactl/internal/lb/pool"
	"github.com/hactl/hactl/internal/lb/probe"
)

const (
	tickEvery           = time.Second
	quietBeforeMove     = time.Second     // a connection is closed only after this much silence
	rebalanceFor        = 5 * time.Minute // how long connections are rebalanced after a backend has returned
	maxRebalanceBacklog = 5 * time.Second // at most this many seconds' share of connections is closed at once

	// rebalanceRetry is short, because clients that were started together also send their requests
	// together: a tick each second might always meet all of them at the wrong moment.
	rebalanceRetry = 300 * time.Millisecond
)

// control is the control loop. It reacts to changes of the source, failed connections, Reload
// and the time.
func (b *Balancer) control(ctx context.Context) error {
	tick := beat.After(tickEvery)
	last := time.Now()
	var (
		owed  time.Duration    // the time whose share of connections is still to be closed
		again <-chan time.Time // fires when to try that again
	)
	go b.cfg.Check.Files.Watch(ctx) // do not wait for its end, because a disk may hang
	for {
		b.ticked.Store(time.Now().UnixNano())
		select {
		case <-ctx.Done():
			return nil
		case <-b.reload:
			b.follow(ctx, true)
			b.resolveAllNames()
		case <-b.troubled:
			b.review(time.Now())
		case now := <-tick:
			tick = beat.After(tickEvery)
			b.follow(ctx, false)
			b.followGeneration()
			b.age(now)
			owed = b.rebalance(now, owed+now.Sub(last))
			last = now
		case now := <-again:
			owed = b.rebalance(now, owed)
		}
		again = nil
		if owed > 0 {
			again = time.After(rebalanceRetry)
		}
	}
}

// observed handles the result of a probe.
func (b *Balancer) observed(m *member, r probe.Result) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.observe(m, r, time.Now())
}

// observe is observed for a caller that holds mu.
func (b *Balancer) observe(m *member, r probe.Result, now time.Time) {
	if r.Answer == pool.Silent && b.stillServes(m, r, now) {
		r.Answer, r.Why = pool.NotReady, r.Why+", but it still answers its clients"
	}
	if r.Answer == pool.Silent {
		b.callIfCutOff(r.Took, now)
	}
	b.learn(m, r, now)
	b.noteOverload(m, r, now)
	b.count(m, r, now)
	b.noteLoss(m, r, now)
}

// count makes the result of a probe count. The caller holds mu.
func (b *Balancer) count(m *member, r probe.Result, now time.Time) {
	m.last, m.lastAt = r, now
	defer b.noteProbed()
	restarted := m.gone
	if r.Answer == pool.OK {
		m.failures, m.good, m.gone, m.admitted = 0, now, false, true
	} else {
		m.failures++
		m.gone = m.gone || r.Answer == pool.Gone
	}
	if r.Verified || r.Answer == pool.Gone {
		m.stopping = r.Stopping
	}
	held := b.starts(m, now)
	m.startup.Observe(r.Answer, r.Phase, now)
	m.noteHang(r, now)
	unchanged := m.sighted && m.generation == r.Generation
	moved := r.Verified && !unchanged
	if moved {
		m.generation, m.sighted = r.Generation, true
	}
	rules := pool.Rules{Rise: b.cfg.Check.Rise, Fall: b.cfg.Check.Fall}
	change, changed := m.health.Observe(rules, r.Answer, r.Why, now)
	b.pace(m, now)
	b.noteUnreachable(m, r, now)
	hangs := change.Cut || m.stuckTooLong(now)
	if change.From != change.To {
		b.log.Info("backend changed", "backend", m.backend.Name, "address", m.backend.Address,
			"from", change.From.String(), "to", change.To.String(), "why", r.Why, "connections", m.target.Active())
		if change.To == pool.Ready {
			b.becameReady(m, change.From, restarted, now)
		}
	}
	if changed || hangs || moved || held != b.starts(m, now) || b.awaitsOthers(now) {
		m.hangs = m.hangs || hangs
		b.refresh(now) // resets the connections of backends that hang
	}
}

// awaitsOthers reports whether a backend's connections may be reset as soon as another one answers.
func (b *Balancer) awaitsOthers(now time.Time) bool {
	return b.anyMember(func(m *member) bool { return m.hangs || m.inDistress(now) })
}

// noteProbed closes allProbed once the first probe of every backend has ended.
func (b *Balancer) noteProbed() {
	if b.anyMember(func(m *member) bool { return m.removed.IsZero() && m.lastAt.IsZero() }) {
		return
	}
	select {
	case <-b.allProbed:
	default:
		close(b.allProbed)
	}
}

// becameReady is called when m has become ready. The first ready backends of a new balancer need
// neither a slow start nor connections of others. Nor does a backend that was only overloaded: that would
// shift load to the others, and then close their connections.
func (b *Balancer) becameReady(m *member, from pool.State, restarted bool, now time.Time) {
	m.distrustedAt, m.distrustedUntil = time.Time{}, time.Time{} // it is probably another process now
	amongFirst := from == pool.Starting && now.Sub(b.started) < 5*time.Second
	onlyOverloaded := from != pool.Starting && !restarted && b.overload.Overloaded(now)
	if amongFirst || onlyOverloaded {
		return
	}
	m.returned, b.returned = now, now
}

// pace makes the probes of a long dead backend less frequent, unless no other backend is
// usable: then its return must be noticed at once. So it does with those of the only backend while it
// is slow: they add to its load, and its clients have nowhere else to go.
func (b *Balancer) pace(m *member, now time.Time) { m.prober.Slow(b.probeFactor(m, now)) }

func (b *Balancer) probeFactor(m *member, now time.Time) int {
	if m.health.State == pool.Ejected && now.Sub(m.health.Since) > slowAfter && b.anyUsable(now) {
		return slowFactor
	}
	if len(b.members) == 1 && m.last.Took > b.cfg.Check.Timeout/10 {
		return slowFactor
	}
	return 1
}

// anyMember reports whether is returns true for at least one member. The caller holds mu.
func (b *Balancer) anyMember(is func(*member) bool) bool {
	for _, m := range b.members {
		if is(m) {
			return true
		}
	}
	return false
}

func (b *Balancer) anyUsable(now time.Time) bool {
	return b.anyMember(func(m *member) bool { return m.usable(now) })
}

// refresh updates what follows from the members' state: which of them get connections, and
// whose connections are reset. The caller holds mu.
func (b *Balancer) refresh(now time.Time) {
	b.markForeign(now)
	shunned := b.shun(now)
	entries := make([]pool.Entry[*dataplane.Target], 0, len(b.members))
	for _, key := range slices.Sorted(maps.Keys(b.members)) { // round-robin needs the same order each time
		m := b.members[key]
		starts := b.starts(m, now)
		if starts {
			m.target.Hold()
		} else if b.engine != nil { // New reads the list first
			b.engine.Release(m.target)
		}
		entries = append(entries, pool.Entry[*dataplane.Target]{
			Handle: m.target,
			Weight: float64(m.backend.Weight) * m.ramp(now, b.cfg.SlowStart),
			Ready:  m.usable(now) && !starts,
			Local:  b.isLocal(m),
			Off:    m.drained || m.foreign || !m.removed.IsZero(),
			New:    m.gone || starts,
		})
	}
	b.pool.Set(entries)
	b.noteHome(now)
	for _, m := range shunned {
		b.engine.Cut(m.target)
	}
	b.cutForeign()
	b.logServing(now)
	b.cutHanging(now)
	b.resolveFailedNames(now)
	b.noteChanges(now)
}

// logServing logs when the last usable backend is lost, and when there is one again.
func (b *Balancer) logServing(now time.Time) {
	serving := b.anyUsable(now)
	if serving == b.serving {
		return
	}
	b.serving = serving
	b.noteOutage(now)
	if serving {
		b.log.Info("a backend is ready")
	} else {
		b.log.Warn("no backend is ready; connections are tried at any that is not drained", "backends", len(b.members))
	}
}

func (b *Balancer) isLocal(m *member) bool { return b.cfg.Zone != "" && m.backend.Zone == b.cfg.Zone }

// review distrusts backends that fail connections although their probes succeed.
func (b *Balancer) review(now time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, m := range b.members {
		if !m.fails(now, b.mayBeQuiet(now)) || !m.usable(now) {
			continue
		}
		m.distrust = min(max(2*m.distrust, minDistrust), maxDistrust)
		m.distrustedAt, m.distrustedUntil = now, now.Add(m.distrust)
		b.log.Warn("backend fails connections although its probes succeed", "backend", m.backend.Name, "for", m.distrust)
	}
	b.refresh(now)
}

// age does what depends only on time: it continues slow starts, ends distrust, and drops
// removed backends that have no connections left or whose time is over.
func (b *Balancer) age(now time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for key, m := range b.members {
		if !m.distrustedAt.IsZero() && !now.Before(m.distrustedUntil) {
			m.distrustedAt = time.Time{}
			b.log.Info("backend is trusted again", "backend", m.backend.Name)
		}
		if broken, silent := m.target.Streak(); broken+silent == 0 && now.Sub(m.distrustedUntil) > maxDistrust {
			m.distrust = 0
		}
		if m.removed.IsZero() {
			continue
		}
		if m.target.Active() == 0 {
			delete(b.members, key)
			b.index()
		} else if now.Sub(m.removed) > b.cfg.DrainTimeout {
			b.engine.Cut(m.target)
		}
	}
	b.refresh(now)
}

// rebalance closes some quiet connections of backends that have more than their share, for a
// while after a backend has returned. Their clients reconnect. since is the time for which the
// configured rate allows connections to be closed. rebalance returns how much of it was not
// used because too few connections were quiet.
func (b *Balancer) rebalance(now time.Time, since time.Duration) (owed time.Duration) {
	b.mu.Lock()
	if b.cfg.Rebalance <= 0 || now.Sub(b.returned) > rebalanceFor {
		b.mu.Unlock()
		return 0
	}
	var (
		members []*member
		loads   []pool.Load
	)
	for _, m := range b.members {
		members = append(members, m)
		loads = append(loads, pool.Load{
			Active: m.target.Active(), Weight: float64(m.backend.Weight), Ready: m.usable(now), Local: b.isLocal(m),
		})
	}
	b.mu.Unlock()
	if b.cfg.Algorithm == pool.LocalFirst {
		loads = pool.PreferLocal(loads)
	}
	since = min(since, maxRebalanceBacklog)
	due, ended := 0, 0
	for i, n := range pool.Surplus(loads, b.cfg.Rebalance*since.Seconds()) {
		if n > 0 {
			due += n
			ended += b.engine.CloseQuiet(members[i].target, n, quietBeforeMove)
		}
	}
	b.moved.Add(int64(ended))
	if due == 0 {
		return 0
	}
	return since * time.Duration(due-ended) / time.Duration(due)
}
