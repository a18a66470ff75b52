package dataplane

import (
	"slices"
	"time"
)

const (
	clientSweep   = 5   // clients are checked at every fifth sweep
	quietTicks    = 20  // a side that has sent nothing for 2s is checked
	halfOpenTicks = 600 // a client may keep its half open for 60s after the backend has ended
)

// sweep closes connections whose client's or backend's machine is gone.
func (l *loop) sweep() {
	now := l.tick()
	dead := l.eng.cfg.DeadAfter.Milliseconds()
	// The limits are shorter by one interval, because what is not old enough now is only
	// checked again in the next sweep (clients: after clientSweep sweeps).
	deadBack, deadClient := dead-sweepMS, dead*clientFactor-clientSweep*sweepMS
	// Clients have a much longer limit, so they are checked less often. Otherwise most idle
	// connections would be checked, because their last bytes went to the client.
	l.sweeps++
	clients := l.sweeps%clientSweep == 0
	for _, c := range l.conns {
		if c.state != stStreaming {
			continue
		}
		if !c.aged {
			c.aged = true
			l.setOpts(c.back.fd)
		}
		if c.back.eof && now-max(c.up.last, c.down.last) > halfOpenTicks {
			l.close(c, false)
			continue
		}
		if dead <= 0 {
			continue
		}
		backDead := suspicious(&c.up, &c.down, now, dead) && l.unacked(c.back.fd, deadBack)
		clientDead := !backDead && clients && suspicious(&c.down, &c.up, now, dead*clientFactor) && l.unacked(c.client.fd, deadClient)
		if backDead || clientDead {
			l.eng.count.deadPeer.Add(1)
			l.close(c, true)
		}
	}
}

// suspicious reports whether to ask the kernel if a peer still acknowledges: it was sent
// something, and has sent nothing for a while since. After limit milliseconds that is known,
// and there is no need to ask again.
func suspicious(to, from *flow, now int32, limit int64) bool {
	if now-from.last <= quietTicks || to.last < from.last {
		return false
	}
	return !to.empty() || int64(now-to.last) < limit/tickMS+2*quietTicks
}

// unacked reports whether the peer of fd has not acknowledged data or window probes for more
// than limit milliseconds. A peer that only does not read still acknowledges the probes.
func (l *loop) unacked(fd int32, limit int64) bool {
	if !rawTCPInfo(fd, l.tcpInfo) {
		return false // not TCP
	}
	i := &l.tcpInfo.info
	retransmits := i.Unacked > 0 && i.Retransmits > 0
	waiting := retransmits || i.Probes > 0
	return waiting && int64(i.Last_ack_recv) > limit
}

// openRequestMS is how long a client may be waiting for the answer to a request:
// kube-apiserver's limit is 60 s. After a longer silence there was no request, or one like a
// watch, which the client repeats.
const openRequestMS = 60_000

// openingTurns is how often a client must have sent something before the backend's last bytes
// count as an answer. Earlier ones may be the session tickets that a TLS 1.3 server sends right
// after the client's first request.
const openingTurns = 3

// quietest returns up to n streaming connections at t on which nothing was sent for at least
// quiet, beginning with those whose clients are least likely to send something now. If t is
// nil, it returns connections of all targets, because all are to end. It leaves out connections
// on which a request may be waiting for a slow answer, or may arrive at any moment, because
// closing them would make that request fail.
func (l *loop) quietest(t *Target, n int, quiet time.Duration) []*conn {
	var found []*conn
	ticksLeft := func(c *conn) int32 { return c.ticksUntilNextRequest(l.tick(), t != nil) }
	limit := l.tick() - int32(quiet.Milliseconds()/tickMS)
	open := l.tick() - openRequestMS/tickMS
	young := l.tick() - int32(l.eng.cfg.MoveAfter.Milliseconds()/tickMS)
	for _, c := range l.conns {
		if c.state != stStreaming || c.lastBytes() > limit {
			continue
		}
		if staysPut := c.target != t || c.virtual || c.born > young; t != nil && staysPut {
			continue
		}
		if noOpenRequest := c.answered() || c.lastBytes() <= open; noOpenRequest && ticksLeft(c) > 0 {
			found = append(found, c)
		}
	}
	slices.SortFunc(found, func(a, b *conn) int { return int(ticksLeft(b) - ticksLeft(a)) })
	return found[:min(n, len(found))]
}

func (c *conn) lastBytes() int32 { return max(c.up.last, c.down.last) }

// answered reports whether the last bytes were an answer of the backend, and nothing is left to
// forward.
func (c *conn) answered() bool {
	return !c.asked && c.turns >= openingTurns && c.up.empty() && c.down.empty()
}
