package lb

import (
	"context"
	"maps"
	"time"

	"github.com/hactl/hactl/internal/lb/pool"
)

// Whoever follows the backends' states need not ask again and again: a request for the status can
// wait until they have changed.

// newsPatience is how long such a request waits at most.
const newsPatience = 30 * time.Second

// standing is the part of a member's state whose changes are news.
type standing struct {
	state                           pool.State
	usable, drained, removed, lossy bool
}

// noteNews updates Status.Changed. The caller holds mu.
func (b *Balancer) noteNews(now time.Time) {
	all := make(map[string]standing, len(b.members))
	for key, m := range b.members {
		all[key] = standing{m.health.State, m.usable(now), m.drained, !m.removed.IsZero(), m.loss.Lossy()}
	}
	if !maps.Equal(all, b.standings) {
		b.standings = all
		b.changed.Set(now.UTC()) // no "+", which would be a space in a query
	}
}

// awaitNews returns once Status.Changed differs from known, or after newsPatience.
func (b *Balancer) awaitNews(ctx context.Context, known time.Time) {
	if at, next := b.changed.Get(); at.Equal(known) {
		select {
		case <-next:
		case <-ctx.Done():
		case <-time.After(newsPatience):
		}
	}
}
