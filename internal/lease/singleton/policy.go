package singleton

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/hactl/hactl/internal/base/backoff"
	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/lease"
	"github.com/hactl/hactl/internal/units/process"
)

// policy decides what to do when the work has ended: restart it after a pause, or hand the lock
// over if it has ended too often. With oneShot, the lease ends.
type policy struct {
	oneShot bool
	budget  int
	window  time.Duration
	margin  time.Duration // the work may only start that long before the deadline
	clock   lease.Boottime
	log     *slog.Logger
	failed  func(code int) // Events.Failed
	// handOver, if not nil, ends the lease whenever the work has ended, and counts those ends.
	handOver *budget
}

// runResult is how one run of the work ended.
type runResult struct {
	process.Exit
	why     string // set if podmaster ended the work, or the work could not start
	stopped bool   // podmaster was told to end the work
}

func (r runResult) String() string {
	if r.why != "" {
		return r.why
	}
	return r.Exit.String()
}

// noStatus is the result of a run that has no exit status.
func noStatus(why string) runResult { return runResult{Exit: process.Exit{Code: -1}, why: why} }

// OK reports whether the work ended by itself and successfully.
func (r runResult) OK() bool { return r.why == "" && r.Exit.OK() }

// lead calls runOnce again and again during one lease. If one-shot work ends because podmaster was
// stopped, lead returns how it ended, because the caller must know whether the work was finished.
func (p policy) lead(ctx context.Context, term *lease.Term, what string, runOnce func(context.Context, *lease.Term) (runResult, error)) error {
	crashes := cmp.Or(p.handOver, &budget{limit: p.budget, window: p.window})
	pause := backoff.Backoff{Base: DefaultRestartPause, Max: 10 * time.Second}
	log := p.log.With("token", term.Token())
	for {
		start := p.clock.Now()
		end, err := runOnce(ctx, term)
		if err != nil {
			return err
		}
		stopped := ctx.Err() != nil
		shutDown := stopped && errors.Is(context.Cause(ctx), lease.ErrStopped)
		switch {
		case stopped && !p.oneShot, stopped && !shutDown:
			return nil
		case p.oneShot && end.OK(), p.oneShot && stopped && end.Exit.OK():
			return nil
		case p.oneShot:
			return &ExitError{Exit: end.Exit, Why: end.why}
		}
		if end.why == "" && end.Code > 0 {
			call(p.failed, end.Code)
		}
		now := p.clock.Now()
		if now-start > p.window {
			pause.Reset()
		}
		if crashes.spend(now) {
			log.Warn("the crash budget is used up: the lease is handed over", "work", what, "how", end.String(), "ends", crashes.used(), "within", p.window)
			return &lease.Yield{Reason: fmt.Sprintf("crashed: %d ends within %v, the last one: %s", crashes.used(), p.window, end)}
		}
		if p.handOver != nil {
			log.Warn("the work ended: the lease is handed over to a standby", "work", what, "how", end.String())
			return &lease.Yield{Reason: "ended: " + end.String(), Compete: true}
		}
		wait := pause.Next()
		if term.Valid() {
			log.Warn("the work ended and is restarted", "work", what, "how", end.String(), "pause", wait)
		} else { // after a freeze beyond the deadline, this may run before the elector has noticed
			log.Warn("the work ended with its lease", "work", what, "how", end.String())
		}
		if !sleep.For(ctx, wait) || !p.awaitTerm(ctx, term) {
			return nil
		}
	}
}

// awaitTerm waits until the work may start. If the work can be suspended, the lease continues for a while
// after its deadline, until the next renewal extends the deadline. awaitTerm returns false if ctx ends first.
func (p policy) awaitTerm(ctx context.Context, term *lease.Term) bool {
	for {
		deadline, moved := term.Deadline()
		if p.clock.Now() < deadline-p.margin {
			return true
		}
		select {
		case <-moved:
		case <-ctx.Done():
			return false
		}
	}
}

// cancelAfterLoss calls cancel when the lease has been lost for d, unless ctx ends first.
func cancelAfterLoss(ctx context.Context, cancel context.CancelFunc, lost <-chan struct{}, d time.Duration) {
	select {
	case <-lost:
		if sleep.For(ctx, d) {
			cancel()
		}
	case <-ctx.Done():
	}
}

// ExitError is returned when one-shot work did not end successfully.
type ExitError struct {
	Exit process.Exit
	Why  string // if the exit status does not say enough
}

func (e *ExitError) Error() string {
	return "the work ended: " + runResult{Exit: e.Exit, why: e.Why}.String()
}

// budget counts failures within a sliding window. The zero value allows none.
type budget struct {
	limit  int
	window time.Duration
	at     []time.Duration
}

// spend counts a failure and reports whether there are now more than the limit.
func (b *budget) spend(now time.Duration) bool {
	b.at = append(slices.DeleteFunc(b.at, func(t time.Duration) bool { return now-t >= b.window }), now)
	return len(b.at) > b.limit
}

// used returns how many failures are in the window.
func (b *budget) used() int { return len(b.at) }
