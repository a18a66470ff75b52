// Package sleep waits for a duration unless a context ends first.
package sleep

import (
	"context"
	"iter"
	"time"
)

// For waits until d has passed or ctx has ended. It reports whether ctx is still live.
func For(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
	return ctx.Err() == nil
}

// Rounds yields at once, and then after each pause until ctx ends. A pause begins when a round has ended.
func Rounds(ctx context.Context, pause time.Duration) func(yield func() bool) {
	return func(yield func() bool) {
		for yield() && For(ctx, pause) {
		}
	}
}

// Ticks yields the ticks of a time.Ticker until ctx ends.
func Ticks(ctx context.Context, every time.Duration) iter.Seq[time.Time] {
	return func(yield func(time.Time) bool) {
		for ticks := time.Tick(every); ; {
			select {
			case <-ctx.Done():
				return
			case now := <-ticks:
				if !yield(now) {
					return
				}
			}
		}
	}
}
