package lb

import (
	"context"
	"math"
	"time"
)

// finish stops accepting and waits until the connections have ended. With Config.Held it first
// serves new connections, too, until the old ones have ended.
func (b *Balancer) finish(ctx context.Context) {
	b.leaving.Store(true)
	if !b.handedOver.Load() { // otherwise the service continues, and the service manager listens to the successor
		b.cfg.Notify("STOPPING=1")
	}
	patience, quiet := b.cfg.DrainTimeout, quietBeforeMove
	if b.cfg.Held && !b.handedOver.Load() && patience > finalGrace {
		b.serveUntilIdle(ctx, patience-finalGrace)
		patience, quiet = finalGrace, finalGrace/10
	}
	b.engine.StopAccepting()
	b.stopping.Store(true)
	b.changed.Set(time.Now().UTC()) // ends the long polls, so that they ask the next balancer
	b.log.Info("load balancer stops", "connections", b.engine.Open())
	began := time.Now()
	deadline := time.After(patience)
	tick := time.Tick(finishEvery)
	for b.engine.Open() > 0 {
		n := b.engine.MaxConns() // all quiet ones: there is no reason to keep them
		if b.handedOver.Load() {
			n = endNow(b.engine.Open(), time.Since(began), b.cfg.DrainTimeout)
		}
		if n > 0 { // nothing is lost on a quiet connection
			b.engine.CloseQuiet(nil, n, quiet)
		}
		select {
		case <-deadline:
			b.log.Warn("drain timeout; the remaining connections are reset", "connections", b.engine.Open())
			return
		case <-ctx.Done():
			return
		case <-tick:
		}
	}
}

// finalGrace is how long the last connections may continue when a balancer with Config.Held
// stops, because new clients must wait for the next balancer meanwhile.
const finalGrace = time.Second

// serveUntilIdle continues to serve until the present connections have ended, or most is over.
func (b *Balancer) serveUntilIdle(ctx context.Context, most time.Duration) {
	began := time.Now()
	over := time.After(most)
	tick := time.Tick(finishEvery)
	for b.engine.CloseOlder(began, quietBeforeMove) > 0 {
		select {
		case <-over:
			return
		case <-ctx.Done():
			return
		case <-tick:
		}
	}
}

// finishEvery is how often a stopping balancer closes quiet connections.
const finishEvery = 50 * time.Millisecond

// endNow returns how many of the open connections to close now, after a successor has taken
// over: none in the first half of the time, and in the second half so many that they end one
// after the other, and none is left at the end. Those that are left then are reset, with the
// requests on them, and their clients reconnect all at once.
func endNow(open int64, passed, whole time.Duration) int {
	left := whole - passed
	if left > whole/2 {
		return 0
	}
	return int(math.Ceil(float64(open) / max(1, float64(left/finishEvery))))
}

// KeepConnections says that a successor now accepts from the same sockets. So when Run is told
// to stop, it keeps quiet connections for half of DrainTimeout.
func (b *Balancer) KeepConnections() { b.handedOver.Store(true) }
