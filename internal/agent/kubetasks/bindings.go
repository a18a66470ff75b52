package kubetasks

import (
	"context"
	"log/slog"
	"time"

	"github.com/hactl/hactl/internal/base/backoff"
	"github.com/hactl/hactl/internal/base/sleep"
)

// bindingsEvery is the pause between two checks of the role bindings that the cluster needs.
// After the first one, they only change if somebody deletes them or restores a backup.
const bindingsEvery = 5 * time.Minute

// Bindings maintains the cluster's role bindings. Every master does that; none leads.
type Bindings struct {
	Bind     func(context.Context) (changes []string, err error)
	Troubles *Troubles
	Logger   *slog.Logger
}

// Run checks until ctx ends, more often while it fails, as before the first API server serves.
func (b Bindings) Run(ctx context.Context) error {
	again := backoff.Backoff{Base: time.Second, Max: time.Minute}
	last := ""
	for {
		changes, err := b.Bind(ctx)
		err = b.Troubles.admission("role-bindings", err)
		for _, c := range changes {
			b.Logger.Info("created or updated a role binding", "change", c)
		}
		pause := bindingsEvery
		switch {
		case ctx.Err() != nil:
			return nil
		case err == nil:
			again.Reset()
			last = ""
		default:
			pause = again.Next()
			if text := err.Error(); text != last {
				b.Logger.Warn("the role bindings of nodes and administrators could not be checked", "err", err)
				last = text
			}
		}
		if !sleep.For(ctx, pause) {
			return nil
		}
	}
}
