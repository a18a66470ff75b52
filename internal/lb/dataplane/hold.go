package dataplane

// A connection to a held target is opened, so that a refusal is noticed as usual, but the target gets none
// of its bytes. It waits until the target is released, or moves to a target that is not held.

// Hold makes the connections that t has not been sent anything on wait, until Release.
func (t *Target) Hold() { t.held.Store(true) }

// Release ends Target.Hold, and continues the connections that wait for t.
func (e *Engine) Release(t *Target) {
	if !t.held.Swap(false) {
		return
	}
	e.post(func(l *loop) {
		for _, c := range l.conns {
			if c.waiting && c.target == t {
				l.later(c)
			}
		}
	})
}

// holds is called when c's target has accepted, and reports whether c must wait. The target's time to
// answer begins when c stops waiting.
func (l *loop) holds(c *conn) bool {
	if held := c.target.held.Load(); held != c.waiting {
		c.waiting = held
		c.leave()
		l.tryQ.push(c, l.now)
	}
	return c.waiting
}

// waitOrMove is called for a waiting connection after each ReplayAfter. To move sooner would give all
// clients of a new balancer to the first target that is released.
func (l *loop) waitOrMove(c *conn) {
	if l.now-int64(c.born)*tickMS >= l.lastQ.after {
		l.eng.count.noAnswer.Add(1)
		l.close(c, true)
		return
	}
	l.scratch = append(l.scratch[:0], c.target)
	for t := l.eng.cfg.Router.Alternative(l.scratch); t != nil; t = l.eng.cfg.Router.Alternative(l.scratch) {
		if !t.held.Load() {
			l.closeBack(c, true)
			c.tried, c.slow, c.final = nil, nil, false // those that failed may have returned
			l.dialFirst(c, t)
			return
		}
		l.scratch = append(l.scratch, t)
	}
	l.tryQ.push(c, l.now)
}
