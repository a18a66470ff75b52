package lb

import (
	"context"
	"maps"
	"time"

	"github.com/hactl/hactl/internal/lb/pool"
)

// Whoever follows the backends' states need not ask again and again: a request for the status can
// wait until they have changed.

// longPollTimeout is how long such a request waits at most.
const longPollTimeout = 30 * time.Second

// backendState is the part of a member's state whose changes end such a request.
type backendState struct {
	state                           pool.State
	usable, drained, removed, lossy bool
}

// noteChanges updates Status.Changed. The caller holds mu.
func (b *Balancer) noteChanges(now time.Time) {
	all := make(map[string]backendState, len(b.members))
	for key, m := range b.members {
		all[key] = backendState{m.health.State, m.usable(now), m.drained, !m.removed.IsZero(), m.loss.Lossy()}
	}
	if !maps.Equal(all, b.backendStates) {
		b.backendStates = all
		b.changed.Set(now.UTC()) // no "+", which would be a space in a query
	}
}

// awaitChange returns once Status.Changed differs from known, or after longPollTimeout.
func (b *Balancer) awaitChange(ctx context.Context, known time.Time) {
	if at, next := b.changed.Get(); at.Equal(known) {
		select {
		case <-next:
		case <-ctx.Done():
		case <-time.After(longPollTimeout):
		}
	}
}
