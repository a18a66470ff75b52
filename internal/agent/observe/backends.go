package observe

import (
	"context"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/base/beat"
	"github.com/hactl/hactl/internal/lb"
	"github.com/hactl/hactl/internal/lb/pool"
	"github.com/hactl/hactl/internal/status/event"
)

const (
	sourceBalancer = "balancer"
	backendUnit    = "backend:" // before the backend's name
	// backendsEvery is the shortest pause between two looks at what this master's balancer thinks of its backends.
	backendsEvery = time.Second
)

// followBackends records when this master's balancer ejects an API server, and when it leads clients
// there again.
func (a *Agent) followBackends(ctx context.Context) error {
	balancer := lb.NewClient(a.cfg.Layout.LBAdminSocket())
	before, _ := event.Read(a.cfg.Layout.EventsFile(), event.Query{}) // without them, none is known to be ejected
	ejected, first := stillEjected(before), true
	var changed time.Time
	for {
		if s, err := balancer.StatusAfter(ctx, changed); err == nil {
			changed = s.Changed
			var events []event.Event
			ejected, events = ejections(ejected, s.Backends, first)
			first = false
			for _, e := range events {
				a.events.Record(e)
			}
		}
		select {
		case <-ctx.Done():
			return nil
		case <-beat.After(backendsEvery):
		}
	}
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

// ejections compares the backends with what was known before. At the first look, one that is out is
// no news: it is probably starting, too. It is pure.
func ejections(known map[string]bool, backends []lb.BackendStatus, first bool) (map[string]bool, []event.Event) {
	now := make(map[string]bool, len(backends))
	var events []event.Event
	for _, b := range backends {
		if b.Removed || b.Drained {
			continue // somebody wanted that
		}
		out := b.State == pool.Ejected || b.State == pool.Draining || b.Distrusted
		now[b.Name] = out || known[b.Name] && b.State != pool.Ready // one that starts is not back yet
		e := event.Event{Time: b.Since, Source: sourceBalancer, Unit: backendUnit + b.Name, Reason: b.Why, Result: "ok"}
		switch {
		case first && out || known[b.Name] == now[b.Name]:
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
