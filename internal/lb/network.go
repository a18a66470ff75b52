package lb

import (
	"context"
	"net/netip"
	"time"

	"github.com/hactl/hactl/internal/lb/distress"
	"github.com/hactl/hactl/internal/lb/probe"
)

// A backend can pass its checks and still fail its clients, because of the network: the path to it
// loses packets, or its master has just been cut off from the others, which /readyz shows only after
// a second or more. Such a backend is shunned while another one is usable: it gets no new connections,
// and its old ones are reset.

const (
	whyLossy  = "packets to it are lost"
	whyCutOff = "its master reaches no other master"

	// distressLasts is how long a distress call counts. After that, /readyz says the same.
	distressLasts = 3 * time.Second
	// Lost packets lead to quicker probes for at most hurryFor in each hurryEvery.
	hurryFor   = 4 * time.Second
	hurryEvery = 15 * time.Second
)

// noteLoss counts whether an answer needed a retransmission. If so, all backends are probed more
// often for a moment, to find out soon whether that was chance, and whose fault it is.
func (b *Balancer) noteLoss(m *member, r probe.Result, now time.Time) {
	if !r.Verified {
		return
	}
	was := m.loss.Lossy()
	if m.loss.Observe(r.Lost); m.loss.Lossy() != was {
		b.refresh(now)
	}
	if !r.Lost || m.loss.Lossy() {
		return
	}
	if now.Sub(b.hurried) >= hurryEvery {
		b.hurried = now
	}
	if now.Sub(b.hurried) < hurryFor {
		for _, each := range b.members {
			each.prober.Hurry()
		}
	}
}

// shun decides which backends are shunned, and returns those that were not before.
func (b *Balancer) shun(now time.Time) (newly []*member) {
	for _, m := range b.members {
		why := b.whyShun(m, now)
		if why != "" && m.shunned == "" {
			b.log.Warn("backend is avoided, its connections are reset", "backend", m.backend.Name, "why", why, "connections", m.target.Active())
			m.shunnedAt, newly = now, append(newly, m)
		}
		m.shunned = why
	}
	return newly
}

func (b *Balancer) whyShun(m *member, now time.Time) string {
	if !m.calls(now) && !m.loss.Lossy() {
		return ""
	}
	var better, answered bool // another backend is usable; and has answered since m's call
	clean := 0                // paths that are, less those that are not
	for _, o := range b.members {
		if o != m && o.usable(now) && !o.calls(now) && !o.loss.Lossy() {
			better, answered = true, answered || o.good.After(m.called)
		}
		switch {
		case !o.loss.Clean():
			clean--
		case o.last.Verified:
			clean++
		}
	}
	switch {
	case m.calls(now) && answered:
		return whyCutOff
	case m.loss.Lossy() && better && (clean > 0 || m.shunned == whyLossy): // otherwise the fault may be ours
		return whyLossy
	}
	return ""
}

// calls reports whether m's master has just said that it is cut off.
func (m *member) calls(now time.Time) bool { return now.Sub(m.called) < distressLasts }

// heardDistress is called when m's master says that it is cut off. It cannot know whether the others
// still work, so they are asked.
func (b *Balancer) heardDistress(m *member) {
	b.mu.Lock()
	defer b.mu.Unlock()
	m.called = time.Now()
	for _, o := range b.members {
		if o != m {
			o.prober.Kick()
		}
	}
}

// hearDistress listens to the balancer on m's master until ctx ends.
func (b *Balancer) hearDistress(ctx context.Context, m *member, address string) {
	at, err := netip.ParseAddrPort(address)
	if err != nil {
		return // a Unix socket
	}
	distress.Follow(ctx, netip.AddrPortFrom(at.Addr(), uint16(b.cfg.DistressPort)), func() { b.heardDistress(m) })
}

// callIfCutOff is called when a backend has been silent for that long. If this is a master that reaches
// no other one, it tells the balancers that follow it. The caller holds mu.
func (b *Balancer) callIfCutOff(silent time.Duration, now time.Time) {
	// TCP has repeated the probe by then.
	if b.cfg.Distress == nil || silent < b.cfg.Check.Timeout*2/5 || now.Sub(b.called) < 2*distressLasts {
		return
	}
	news := false // one of the others has answered since the last call
	for _, m := range b.members {
		if m.listed == b.cfg.Name || !m.removed.IsZero() {
			continue
		}
		if m.path.Unreachable(now) < silent/4 {
			return
		}
		news = news || m.good.After(b.called)
	}
	if news {
		b.called = now
		b.log.Warn("no other master can be reached; the workers' balancers are told")
		b.cfg.Distress()
	}
}
