package kubetasks

import (
	"context"
	"log/slog"
	"time"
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
	repeat(ctx, bindingsEvery, time.Minute, func(ctx context.Context) error {
		changes, err := b.Bind(ctx)
		for _, c := range changes {
			b.Logger.Info("created or updated a role binding", "change", c)
		}
		return b.Troubles.admission("role-bindings", err)
	}, func(err error) {
		b.Logger.Warn("the role bindings of nodes and administrators could not be checked", "err", err)
	})
	return nil
}
