package agent

import (
	"context"
	"time"

	"github.com/hactl/hactl/internal/agent/supervise"
	"github.com/hactl/hactl/internal/base/beat"
	"github.com/hactl/hactl/internal/base/health"
	"github.com/hactl/hactl/internal/base/sleep"
)

// notifier reports to the agent's supervisor that the agent serves, and then that it is alive.
type notifier struct {
	Notify func(state string) // in the format of sd_notify
	Every  time.Duration      // the pause between two WATCHDOG=1; 0: none is sent
	Alive  health.Check       // WATCHDOG=1 is only sent while this succeeds
}

// Run notifies until ctx ends.
func (n notifier) Run(ctx context.Context) error {
	n.Notify("READY=1")
	if n.Every <= 0 {
		return supervise.ErrDone
	}
	for {
		if n.Alive(ctx) == nil {
			n.Notify("WATCHDOG=1")
		}
		if !sleep.For(ctx, beat.Pause(n.Every)) {
			n.Notify("STOPPING=1")
			return nil
		}
	}
}
