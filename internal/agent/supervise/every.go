package supervise

import (
	"context"
	"time"

	"github.com/hactl/hactl/internal/base/beat"
)

// Every runs task after each pause until ctx ends. It calls warn with task's error if that
// differs from the previous one.
func Every(ctx context.Context, pause time.Duration, task func(context.Context) error, warn func(why string)) error {
	due := beat.After(pause)
	previous := ""
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-due:
			due = beat.After(pause)
		}
		why := ""
		if err := task(ctx); err != nil && ctx.Err() == nil {
			why = err.Error()
		}
		if why != previous && why != "" {
			warn(why)
		}
		previous = why
	}
}
