package lb

import (
	"context"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/base/knock"
	"github.com/hactl/hactl/internal/base/latest"
	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/lb/pool"
	"github.com/hactl/hactl/internal/lb/probe"
)

// A backend can pass its checks and still fail its clients, because of the network: the path to it
// loses packets or goes down again and again, or its master has just been cut off from the others (distress.go), which /readyz shows
// only after a second or more. Such a backend is shunned while another one is usable: it gets no new
// connections, and its old ones are reset.

const (
	whyLossy  = "packets to it are lost"
	whyFlaps  = "its link has just been down"
	whyCutOff = "its master reaches no other master"

	// After a burst, there is one series of knocks in knockEvery, because thousands of nodes may lose packets at once.
	knockBurst = 6
	knockEvery = 3 * time.Second

	// steadyLink is for how long a link must have been up again.
	steadyLink = 10 * time.Second
)

// noteLoss counts whether an answer needed a retransmission. The old losses of a backend that has long been silent
// are forgotten: with those of one more backend, they would put the blame on this machine.
func (b *Balancer) noteLoss(m *member, r probe.Result, now time.Time) {
	if r.Answer == pool.Silent && now.Sub(m.silentSince) >= steadyLink {
		m.loss = pool.Loss{}
	}
	if r.Verified && b.countLoss(m, knock.Answers{r.Lost}) {
		b.refresh(now)
	}
}

// countLoss reports whether the answers have changed the verdict on the path to m. A loss causes knocks at
// all backends, to find out soon whether it was chance, and whose fault it is.
func (b *Balancer) countLoss(m *member, answers knock.Answers) (changed bool) {
	was := m.loss.Lossy()
	for _, lost := range answers {
		m.loss.Observe(lost)
	}
	if answers.Losses() > 0 && !m.loss.Lossy() {
		latest.Wake(b.lostPacket)
	}
	return m.loss.Lossy() != was
}

// knockAfterLosses runs until ctx ends. Probes alone would be too few, and if the backend is etcd's leader,
// they all wait for its lost packets.
func (b *Balancer) knockAfterLosses(ctx context.Context) {
	paid := time.Now() // by then, the series so far have been one in knockEvery
	for sleep.For(ctx, time.Until(paid)-(knockBurst-1)*knockEvery) {
		select {
		case <-ctx.Done():
			return
		case <-b.lostPacket:
		}
		paid = time.Now().Add(max(0, time.Until(paid)) + knockEvery)
		addresses := map[*member]string{}
		b.mu.Lock()
		for _, m := range b.members {
			if m.removed.IsZero() && !strings.HasPrefix(m.backend.Address, "unix:") {
				addresses[m] = m.backend.Address
			}
		}
		b.mu.Unlock()
		series := knock.Series(ctx, addresses, b.cfg.Check.Timeout/3)
		b.mu.Lock()
		for m, answers := range series {
			b.countLoss(m, answers)
		}
		b.refresh(time.Now()) // only now, or the first path would be blamed for a fault of all
		b.mu.Unlock()
	}
}

// noteUnreachable remembers when m's machine last did not respond while another backend worked. After that, a
// lost packet counts, too: an outage makes answers slow, so the probes have more time during the next one.
func (b *Balancer) noteUnreachable(m *member, r probe.Result, now time.Time) {
	down := m.health.State == pool.Ejected && !b.reaches(m, now) && b.othersWork(m.hangsSince(), now)
	again := m.mayFlap(now) && r.Lost
	if down || again {
		m.unreachableAt = now
	}
}

// mayFlap reports whether m has returned, but its link was down a moment ago.
func (m *member) mayFlap(now time.Time) bool {
	return m.health.State == pool.Ready && now.Sub(m.unreachableAt) < steadyLink
}

// shun decides which backends are shunned, and returns those that were not before.
func (b *Balancer) shun(now time.Time) (newly []*member) {
	for _, m := range b.members {
		why := b.whyShun(m, now)
		if why != "" && m.shunned == "" {
			b.log.Warn("backend is avoided, its connections are reset", "backend", m.backend.Name, "why", why, "connections", m.target.Active())
			m.shunnedAt, newly = now, append(newly, m)
		}
		if why == "" && m.mayFlap(now) {
			m.unreachableAt = time.Time{} // it is needed, and keeps the clients that it gets now
		}
		m.shunned = why
	}
	return newly
}

func (m *member) hasNetworkFault(now time.Time) bool {
	return m.inDistress(now) || m.loss.Lossy() || m.mayFlap(now)
}

func (b *Balancer) whyShun(m *member, now time.Time) string {
	if !m.hasNetworkFault(now) {
		return ""
	}
	var better, answered bool // another backend is usable; and has answered since m's call
	var waits bool            // another one only waits for etcd, whose leader m may be
	clean := 0                // paths that are, less those that are not
	for _, o := range b.members {
		if o != m && o.usable(now) && !o.hasNetworkFault(now) {
			better, answered = true, answered || o.good.After(m.distressAt)
		}
		mayBeStuck := o.last.Stuck || !o.last.Verified
		if o != m && o.last.Answer == pool.NotReady && mayBeStuck && now.Sub(o.good) < sparedStuck {
			waits = true
		}
		switch {
		case !o.loss.Clean():
			clean--
		case o.last.Verified:
			clean++
		}
	}
	switch {
	case m.inDistress(now) && answered:
		return whyCutOff
	case m.mayFlap(now) && better:
		return whyFlaps
	case !m.loss.Lossy():
	case better && clean > 0: // otherwise the fault may be ours
		return whyLossy
	case m.shunned == whyLossy && better, m.shunned == whyLossy && waits: // or m would get all new connections, to be reset again
		return whyLossy
	}
	return ""
}
