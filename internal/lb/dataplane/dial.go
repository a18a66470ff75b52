package dataplane

import (
	"slices"
	"time"

	"golang.org/x/sys/unix"
)

const (
	replayBurst     = 128.0 // replays that a loop may do at once
	replayPerSecond = 5.0   // and those that it may do at any rate
	// slowTries is for how many times ReplayAfter a target counts as slow, after it has accepted a
	// connection and not answered it in time.
	slowTries = 7
)

// readClient reads the client's ClientHello.
func (l *loop) readClient(c *conn) {
	for c.state == stHello && c.client.readable {
		room := l.buf[:c.room()]
		l.helloReceived(c, room, rawRecv(c.client.fd, room))
	}
}

// room returns how many more bytes to read of a ClientHello: one more than may be kept.
func (c *conn) room() int { return MaxHello + 1 - len(c.hello) }

// helloReceived handles the result of reading from a client into p, before its ClientHello is
// complete.
func (l *loop) helloReceived(c *conn, p []byte, r result) {
	switch {
	case r > 0:
	case r == tryAgain:
		c.client.readable = false
		return
	case r == interrupted:
		return
	default:
		l.eng.count.helloAborted.Add(1)
		l.close(c, r < 0)
		return
	}
	if int(r) < len(p) && !c.client.hup {
		c.client.readable = false
	}
	c.hello = append(c.hello, p[:r]...)
	l.held += int(r)
	c.up.last = l.tick()
	v, whole := readHello(c.hello)
	switch v {
	case helloMore:
		if l.held > l.maxHeld && len(c.hello) > ordinaryHello {
			l.eng.count.silentDropped.Add(1)
			l.close(c, true)
		}
		return
	case helloNotTLS:
		if string(c.hello) == l.eng.cfg.Greeting {
			l.park(c)
			return
		}
		l.eng.count.notTLS.Add(1)
	case helloTooBig:
		l.eng.count.helloTooBig.Add(1)
	}
	c.whole, c.replay = replayable(v, whole, len(c.hello), l.eng.cfg.ReplayPlain)
	l.held -= len(c.hello)
	c.hello, c.state = slices.Clip(c.hello), stDialing
	c.leave()
	l.dial(c)
}

// replayable returns how many of a client's first bytes a backend may get before it answers, and whether
// another backend may then get the same ones. whole is the length of the ClientHello. With plain,
// clients that do not use TLS allow that, too.
func replayable(v helloVerdict, whole, got int, plain bool) (n int, replay bool) {
	switch v {
	case helloWhole:
		return whole, true
	case helloNotTLS:
		return got, plain && got <= MaxHello
	default:
		return got, false
	}
}

// dial connects c to the next backend, or closes c if there is none.
func (l *loop) dial(c *conn) { l.dialFirst(c, nil) }

// dialFirst is dial, and begins with t unless that is nil.
func (l *loop) dialFirst(c *conn, t *Target) {
	for ; ; t = nil {
		if t == nil {
			t = l.pick(c)
		}
		if t == nil && c.slow != nil {
			// All others failed, so the one that was only slow gets more time.
			t, c.slow, c.final = c.slow, nil, true
		}
		if t == nil {
			l.eng.count.noBackend.Add(1)
			l.close(c, true)
			return
		}
		fd, errno := rawSocket(t.family)
		if errno != 0 { // no file descriptor left: drop the newest connection
			l.eng.count.shed.Add(1)
			l.close(c, true)
			return
		}
		p := t.of(l.id)
		p.active.Add(1)
		p.total.Add(1)
		c.target, c.state, c.sent = t, stDialing, 0
		c.back = end{fd: fd}
		if t.family != unix.AF_UNIX {
			_ = rawSetInt(fd, unix.IPPROTO_TCP, unix.TCP_NODELAY, l.one)
		}
		errno = rawConnect(fd, t.sa)
		if errno == 0 || errno == unix.EINPROGRESS {
			if !l.watch(fd, c, sideBack) {
				return
			}
			if c.final {
				l.lastQ.push(c, l.now)
			} else {
				l.tryQ.push(c, l.now)
			}
			return
		}
		why := Refused
		if errno == unix.EADDRNOTAVAIL {
			l.eng.count.noPort.Add(1)
			why = NoPort
		}
		l.failed(c, why)
	}
}

// canMove reports whether c can still go to another backend.
func (l *loop) canMove(c *conn) bool {
	untouched := c.state == stDialing && c.sent == 0
	return untouched || c.replay
}

// failed gives the current backend up and tells the Router why.
func (l *loop) failed(c *conn, why Trouble) {
	t := c.target
	c.leave()
	switch why {
	case NoPort:
	case Silent:
		t.silent.Add(1)
		t.per[l.id].replayed.Add(1)
	default:
		t.broken.Add(1)
		t.per[l.id].failed.Add(1)
	}
	l.eng.cfg.Router.Trouble(t, why)
	c.tried = append(c.tried, t)
	l.closeBack(c, true)
}

// retry goes to another backend after the current one has failed, unless something was sent
// that must not be sent twice.
func (l *loop) retry(c *conn, why Trouble) {
	move := l.canMove(c)
	l.failed(c, why)
	if !move {
		l.close(c, true)
		return
	}
	l.eng.count.retries.Add(1)
	l.dial(c)
}

// silent is called when the current backend has not sent its first byte in time. It goes to
// another backend, or waits longer if there is no better one or the budget for replays is used
// up.
func (l *loop) silent(c *conn) {
	router := l.eng.cfg.Router
	wait := func(q *queue) {
		router.Trouble(c.target, Silent)
		q.push(c, l.now)
	}
	accepted := c.state == stAnswering
	if accepted {
		c.target.slowUntil(time.Now().Add(slowTries * l.eng.cfg.ReplayAfter))
	}
	l.scratch = append(append(l.scratch[:0], c.tried...), c.target)
	if !l.canMove(c) || router.Alternative(l.scratch) == nil {
		wait(&l.lastQ)
		return
	}
	// A backend that has not even accepted has had no work with this client, so leaving it
	// needs neither a quicker one nor budget.
	var next *Target
	if accepted {
		switch {
		case l.firstQuick(c, router.Alternative) != nil:
		case c.waits > slowTries: // the others were not just slow for a moment
			wait(&l.lastQ)
			return
		default: // c would lose its place in one queue for the last in another, and cost both a handshake
			c.waits++
			wait(&l.tryQ)
			return
		}
		if l.tokens < 1 {
			l.eng.count.replayDenied.Add(1)
			wait(&l.tryQ) // it may still answer, or be ejected
			return
		}
		l.tokens--
		next = l.firstQuick(c, router.Pick)
	}
	l.eng.count.replays.Add(1)
	if c.slow == nil {
		c.slow = c.target
	}
	l.failed(c, Silent)
	l.dialFirst(c, next)
}

// firstQuick returns the first target that choose offers for c and that is not slow, or nil.
func (l *loop) firstQuick(c *conn, choose func([]*Target) *Target) *Target {
	l.scratch = append(append(l.scratch[:0], c.tried...), c.target)
	for {
		t := choose(l.scratch)
		if t == nil || !t.isSlow(time.Now()) {
			return t
		}
		l.scratch = append(l.scratch, t)
	}
}

func (l *loop) refillBudget(seconds float64) {
	l.tokens = min(replayBurst, l.tokens+replayPerSecond*seconds)
}

// exchangeHello continues with a backend that has not sent its first byte yet.
func (l *loop) exchangeHello(c *conn) {
	if c.state == stDialing {
		l.connected(c)
	}
	if c.state == stAnswering && c.back.writable && c.sent < c.whole {
		l.helloSent(c, rawSend(c.back.fd, c.unsentHello()))
	}
	if c.state == stAnswering && c.back.readable {
		n := l.firstReceived(c, l.buf, rawRecv(c.back.fd, l.buf))
		if n > 0 && !l.sent(&c.down, &c.client, l.buf[:n], rawSend(c.client.fd, l.buf[:n])) {
			l.close(c, true)
		}
	}
}

// connected checks whether the backend has accepted or refused.
func (l *loop) connected(c *conn) {
	// A unix socket is connected at once. If it only hung up, the server has sent something and
	// closed already, which is still to be read.
	if hungUp := c.back.gone && c.target.family != unix.AF_UNIX; c.back.failed || hungUp {
		l.retry(c, Refused)
		return
	}
	if !c.back.writable || l.holds(c) {
		return
	}
	if c.replay {
		c.state = stAnswering
	} else {
		l.establish(c)
	}
}

// unsentHello returns the part of the hello that the backend has not been sent yet.
func (c *conn) unsentHello() []byte { return c.hello[c.sent:c.whole] }

// helloSent handles the result of sending unsaid bytes.
func (l *loop) helloSent(c *conn, r result) {
	switch {
	case r >= 0:
		c.sent += int(r)
		c.target.per[l.id].bytesUp.Add(int64(r))
		c.back.writable = c.sent == c.whole
	case r == tryAgain:
		c.back.writable = false
	case r != interrupted:
		l.retry(c, Broken)
	}
}

// firstReceived handles the result of reading the backend's first bytes into p. Once there are
// any, the connection cannot go to another backend. It returns how many bytes to forward.
func (l *loop) firstReceived(c *conn, p []byte, r result) int {
	switch {
	case r > 0:
		l.establish(c)
		n, _ := l.received(c, &c.down, &c.back, r, len(p))
		return n
	case r == tryAgain:
		c.back.readable = false
	case r != interrupted:
		l.retry(c, Broken)
	}
	return 0
}

// establish begins to forward in both directions. The part of the client's first bytes that was
// not sent yet is forwarded like any other data.
func (l *loop) establish(c *conn) {
	c.leave()
	c.state = stStreaming
	if c.sent > 0 {
		c.turns = 1 // the hello counts as one
	}
	if t := c.target; t.broken.Load()|t.silent.Load() != 0 {
		t.broken.Store(0)
		t.silent.Store(0)
	}
	if rest := c.hello[c.sent:]; len(rest) > 0 {
		c.up.pending = rest
		c.target.per[l.id].bytesUp.Add(int64(len(rest)))
	}
	c.hello, c.tried, c.slow = nil, nil, nil
}
