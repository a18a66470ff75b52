package observe

import (
	"context"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/agent/part"
	"github.com/hactl/hactl/internal/base/beat"
	"github.com/hactl/hactl/internal/lb"
	"github.com/hactl/hactl/internal/lb/pool"
	"github.com/hactl/hactl/internal/status/event"
)

const (
	sourceBalancer = "balancer"
	backendUnit    = "backend:" // before the backend's name
	// backendsEvery is the shortest pause between two requests for the backends' states.
	backendsEvery = time.Second
)

// Backends records when this master's balancer ejects an API server, and when it sends clients
// there again.
type Backends struct {
	part.Env
}

// Run records until ctx ends.
func (b *Backends) Run(ctx context.Context) error {
	before, _ := event.Read(b.Layout.EventsFile(), event.Query{}) // without them, none is known to be ejected
	ejected, first := stillEjected(before), true
	var changed time.Time
	for range beat.Rounds(ctx, backendsEvery) {
		if s, err := b.Balancer.StatusAfter(ctx, changed); err == nil {
			changed = s.Changed
			var events []event.Event
			ejected, events = ejections(ejected, s.Backends, first)
			first = false
			for _, e := range events {
				b.Record(e)
			}
		}
	}
	return nil
}

// stillEjected returns the backends whose last event says that they are ejected.
func stillEjected(events []event.Event) map[string]bool {
	ejected := map[string]bool{}
	for _, e := range events {
		if name, is := strings.CutPrefix(e.Unit, backendUnit); is && e.Source == sourceBalancer {
			ejected[name] = e.Action == "eject"
		}
	}
	return ejected
}

// ejections compares the backends with what was known before. At the first check, a backend that is out is
// no news: it is probably starting, too. It is pure.
func ejections(known map[string]bool, backends []lb.BackendStatus, first bool) (map[string]bool, []event.Event) {
	now := make(map[string]bool, len(backends))
	var events []event.Event
	for _, b := range backends {
		if b.Removed || b.Drained {
			continue // somebody wanted that
		}
		out := b.State == pool.Ejected || b.State == pool.Draining || b.Distrusted
		notBackYet := known[b.Name] && b.State != pool.Ready // it is starting
		now[b.Name] = out || notBackYet
		e := event.Event{Time: b.Since, Source: sourceBalancer, Unit: backendUnit + b.Name, Reason: b.Why, Result: "ok"}
		switch {
		case first && out, known[b.Name] == now[b.Name]:
			continue
		case out:
			e.Action = "eject"
		default:
			e.Action = "admit"
		}
		events = append(events, e)
	}
	return now, events
}
