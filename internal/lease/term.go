package lease

import (
	"time"

	"github.com/hactl/hactl/internal/base/latest"
)

// Term is a lease: one holder's time with the lock. lead gets it.
type Term struct {
	token    int64
	clock    Clock
	deadline latest.Value[time.Duration]
	lost     chan struct{}
}

func newTerm(token int64, clock Clock, deadline time.Duration) *Term {
	t := &Term{token: token, clock: clock, lost: make(chan struct{})}
	t.deadline.Set(deadline)
	return t
}

// Token is the fencing token. A service that remembers the greatest token it has seen, and
// refuses smaller ones, is safe from late writes.
func (t *Term) Token() int64 { return t.token }

// Deadline returns the moment on the Clock by which the work must have stopped, and a channel
// that is closed when a renewal has extended it. It never moves back.
func (t *Term) Deadline() (time.Duration, <-chan struct{}) { return t.deadline.Get() }

// Lost is closed when time has run out or the lease is no longer ours, even if lead is already
// stopping its work for another reason: what is still running must be killed now.
func (t *Term) Lost() <-chan struct{} { return t.lost }

// Valid reports whether the deadline is still ahead. Call it right before each action that
// depends on the lease.
func (t *Term) Valid() bool {
	d, _ := t.deadline.Get()
	return t.clock.Now() < d
}

// extend moves the deadline to a later moment, never to an earlier moment.
func (t *Term) extend(to time.Duration) {
	if d, _ := t.deadline.Get(); to > d {
		t.deadline.Set(to)
	}
}
