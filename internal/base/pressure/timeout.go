package pressure

import (
	"context"
	"errors"
	"time"

	"github.com/hactl/hactl/internal/base/sleep"
)

// maxLimits is how many times its limit work may take on a machine that stays overloaded.
const maxLimits = 6

// WithTimeout is like context.WithTimeout. But if the machine is overloaded when the time is over, the work
// may only be slow, and gets the same time again.
func WithTimeout(ctx context.Context, limit time.Duration) (context.Context, context.CancelFunc) {
	return withTimeout(ctx, limit, Overloaded)
}

func withTimeout(parent context.Context, limit time.Duration, overloaded func() bool) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(parent)
	done := make(chan struct{})
	go func() {
		defer close(done)
		for n := 1; sleep.For(ctx, limit); n++ {
			if n == maxLimits || !overloaded() {
				cancel(context.DeadlineExceeded)
			}
		}
	}()
	return expiring{ctx, done}, func() { cancel(nil) }
}

// expiring says that its time is over, where its context would say that it was canceled. With a channel of
// its own, so do the contexts that are derived from it.
type expiring struct {
	context.Context
	done chan struct{}
}

func (e expiring) Done() <-chan struct{} { return e.done }

func (e expiring) Err() error {
	select {
	case <-e.done:
	default:
		return nil
	}
	if errors.Is(context.Cause(e.Context), context.DeadlineExceeded) {
		return context.DeadlineExceeded
	}
	return e.Context.Err()
}
