package lb

import (
	"time"

	"github.com/hactl/hactl/internal/lb/pool"
	"github.com/hactl/hactl/internal/lb/probe"
)

// A backend can pass its checks and still fail its clients, because of the network: the path to it
// loses packets, or its master has just been cut off from the others (distress.go), which /readyz shows
// only after a second or more. Such a backend is shunned while another one is usable: it gets no new
// connections, and its old ones are reset.

const (
	whyLossy  = "packets to it are lost"
	whyCutOff = "its master reaches no other master"

	// Lost packets start the samplers for at most samplingFor in each samplingEvery.
	samplingFor   = 4 * time.Second
	samplingEvery = 15 * time.Second
)

// sampled handles a result of m's sampler.
func (b *Balancer) sampled(m *member, r probe.Result) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.noteLoss(m, r, time.Now())
}

// noteLoss counts whether an answer needed a retransmission. If so, all backends are sampled
// for a moment, to find out soon whether that was chance, and whose fault it is.
func (b *Balancer) noteLoss(m *member, r probe.Result, now time.Time) {
	if !r.Verified {
		return
	}
	was := m.loss.Lossy()
	m.loss.Observe(r.Lost)
	if m.loss.Lossy() != was {
		b.refresh(now)
	}
	if !r.Lost || m.loss.Lossy() {
		return
	}
	if now.Sub(b.samplingSince) >= samplingEvery {
		b.samplingSince = now
	}
	if now.Sub(b.samplingSince) < samplingFor {
		for _, each := range b.members {
			if each.sampler != nil {
				each.sampler.Start()
			}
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
	if !m.inDistress(now) && !m.loss.Lossy() {
		return ""
	}
	var better, answered bool // another backend is usable; and has answered since m's call
	var waits bool            // another one only waits for etcd, whose leader m may be
	clean := 0                // paths that are, less those that are not
	for _, o := range b.members {
		if o != m && o.usable(now) && !o.inDistress(now) && !o.loss.Lossy() {
			better, answered = true, answered || o.good.After(m.distressAt)
		}
		waits = waits || o != m && o.last.Answer == pool.NotReady && (o.last.Stuck || !o.last.Verified) && now.Sub(o.good) < sparedStuck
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
	case !m.loss.Lossy():
	case better && clean > 0: // otherwise the fault may be ours
		return whyLossy
	case m.shunned == whyLossy && (better || waits): // or it would get all new connections, to be reset again
		return whyLossy
	}
	return ""
}
