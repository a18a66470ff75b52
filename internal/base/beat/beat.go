// Package beat lets the periodic tasks of a process wake up together. Waking up costs an idle
// process more than most of its tasks do.
//
// Each process has its own beat, so that the masters do not all ask at the same moment.
package beat

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/hactl/hactl/internal/base/sleep"
)

// phase is where this process's beat lies on the clock.
var phase = rand.N(time.Hour)

// Pause returns how long a task that runs once in a period should wait from now on: the period,
// or up to a twentieth more or less. After at most ten such pauses, the task runs at the same
// moments as all others with the same period, or with a multiple of it.
func Pause(period time.Duration) time.Duration {
	return pause(time.Duration(time.Now().UnixNano())+phase, period)
}

// After is time.After(Pause(period)).
func After(period time.Duration) <-chan time.Time { return time.After(Pause(period)) }

// Rounds is like sleep.Rounds, with the pauses of Pause.
func Rounds(ctx context.Context, period time.Duration) func(yield func() bool) {
	return func(yield func() bool) {
		for yield() && sleep.For(ctx, Pause(period)) {
		}
	}
}

// pause aims at the multiple of period that is nearest to now + period.
func pause(now, period time.Duration) time.Duration {
	if period <= 0 {
		return 0
	}
	late := (now+period/2)%period - period/2
	return period - min(max(late, -period/20), period/20)
}
