package watchdog

import (
	"context"
	"time"

	"github.com/hactl/hactl/internal/base/health"
)

// Working is the error of a probe if the process does not answer because of its work, and says
// so.
type Working struct{ At string } // "defragmenting its database"

func (w *Working) Error() string { return "no response while it is busy: " + w.At }

// OrWorking returns a probe for a process whose own work may block its answers. If there is no
// answer after a quarter of the time, it calls work, which returns what the process is doing.
// If that is not empty, the probe ends with a *Working.
func OrWorking(probe health.Check, work func(ctx context.Context) (string, error)) health.Check {
	return func(ctx context.Context) error {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		answer := make(chan error, 1)
		go func() { answer <- probe(ctx) }()
		patience := time.Second
		if until, ok := ctx.Deadline(); ok {
			patience = time.Until(until) / 4
		}
		select {
		case err := <-answer:
			return err
		case <-time.After(patience):
		}
		if at, err := work(ctx); err == nil && at != "" {
			return &Working{At: at}
		}
		return <-answer
	}
}
