package lb

import (
	"time"

	"github.com/hactl/hactl/internal/lb/pool"
	"github.com/hactl/hactl/internal/lb/probe"
)

// An overloaded backend can look like one that hangs. A reset fails its clients' requests and sends
// them to the next backend, with new handshakes and lists, which then seems to hang, too. So while
// the backends are overloaded, they keep their connections. A reset itself counts as overload, and so
// does the return of a backend that was reset but not restarted, and the end of an outage of all.

// These say how long a backend may hang before overload no longer protects its connections. A starved
// server may wait long for its etcd, but it hardly sends nothing at all, to anybody.
const (
	sparedStuck  = 10 * time.Second
	sparedSilent = 3 * time.Second
)

// stampede is how long the clients of a backend that has shut down may stall the others, with all their
// handshakes and lists at once.
const stampede = 5 * time.Second

// longOutage is longer than the pause that all backends have when etcd's leader is lost.
const longOutage = 3 * time.Second

// noteOutage is called when the last usable backend is lost, and when there is one again. Severe overload
// leaves no good answer that could be a sign of it, and the backends recover from it one after the other.
func (b *Balancer) noteOutage(now time.Time) {
	if b.serving && !b.turned.IsZero() && now.Sub(b.turned) >= longOutage {
		b.overload.Assume(now)
	}
	b.turned = now
}

// noteOverload looks for signs of overload in a result that has not been counted yet: a good answer
// that was slow, or that follows bad ones of the same process. It also notes the end of a graceful shutdown.
func (b *Balancer) noteOverload(m *member, r probe.Result, now time.Time) {
	if r.Answer == pool.Gone && m.stopping {
		b.shutDown = now
	}
	if r.Answer != pool.OK {
		return
	}
	switch {
	case m.gone:
	case m.wasCut:
		b.overload.Assume(now)
	case m.failures > 0, r.Took > b.cfg.Check.Timeout/4 && !r.Lost:
		b.overload.NoteSymptom(now)
	}
	m.wasCut = false
}

// postponesCut reports whether m, which seems to hang, keeps its connections for now.
func (b *Balancer) postponesCut(m *member, now time.Time) bool {
	most := sparedSilent
	if m.silentSince.IsZero() {
		most = sparedStuck
	}
	hung := min(now.Sub(m.hangsSince()), now.Sub(b.turned)) // while there was an alternative
	busy := b.overload.Overloaded(now) || now.Sub(b.shutDown) < stampede
	return busy && b.reaches(m, now) && hung < most
}

// mayBeQuiet returns how long a backend that answers no new connection may send nothing on the old ones.
func (b *Balancer) mayBeQuiet(now time.Time) time.Duration {
	if b.overload.Overloaded(now) {
		return sparedSilent
	}
	return b.cfg.Check.Timeout / 2
}

// noteCut records that m's connections were reset because it seemed to hang.
func (b *Balancer) noteCut(m *member, now time.Time) {
	m.wasCut = b.reaches(m, now)
	if m.wasCut {
		b.overload.Assume(now)
	}
}

// reaches reports whether m's machine responds. No overload explains that it does not.
func (b *Balancer) reaches(m *member, now time.Time) bool {
	return m.path.Unreachable(now) < b.cfg.Check.Timeout/10
}
