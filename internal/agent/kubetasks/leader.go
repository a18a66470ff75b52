package kubetasks

import (
	"context"
	"time"

	"github.com/hactl/hactl/internal/base/beat"
	"github.com/hactl/hactl/internal/base/sleep"
)

// leadsEvery is the pause between two questions whether this master's member leads.
const leadsEvery = 3 * time.Second

// untilElected returns a context that also ends when this master's member becomes the leader, so that a
// task of the leader need not wait for its next round. led is the answer on which the task has last acted.
func untilElected(ctx context.Context, leads func(context.Context) bool, led bool) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	go func() {
		for sleep.For(ctx, beat.Pause(leadsEvery)) {
			before := led
			led = leads(ctx)
			if led && !before {
				cancel()
			}
		}
	}()
	return ctx, cancel
}
