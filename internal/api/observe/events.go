package observe

import (
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/hactl/hactl/internal/api"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/status/collect"
	"github.com/hactl/hactl/internal/status/event"
)

// EventReport is what `hactl events -o json` prints.
type EventReport struct {
	Events      []event.Event  `json:"events"`
	Unreachable []event.Silent `json:"unreachable"`
}

// EventReader reads the events of all masters, each of them once.
type EventReader struct {
	cluster  Cluster
	gatherer event.Gatherer
}

// Events returns a reader of the events after since, of one unit or (empty) of all. It needs only
// c's Layout and Locals.
func (c Cluster) Events(since time.Time, unit string) *EventReader {
	return &EventReader{c, event.Gatherer{Since: since, Unit: unit}}
}

// Heard reports whether the events of any master could be read so far.
func (r *EventReader) Heard() bool { return r.gatherer.Heard() }

// Next returns the new events of the masters that are configured now.
func (r *EventReader) Next(ctx context.Context) (EventReport, error) {
	l, locals := r.cluster.Layout, r.cluster.Locals
	cluster, err := config.Load(l)
	if err != nil {
		return EventReport{[]event.Event{}, []event.Silent{}}, err
	}
	if locals == nil {
		locals = collect.Locals(cluster, l)
	}
	names := cluster.MasterNames()
	r.gatherer.Ask = func(ctx context.Context, name string, q event.Query) ([]event.Event, error) {
		m, _ := cluster.MasterByName(name)
		events, err := api.AskEvents(ctx, cluster, l, m, q)
		if local, here := locals[name]; err != nil && here {
			if read, err := event.Read(local.EventsFile(), q); err == nil {
				return read, nil
			}
		}
		return events, err
	}
	events, unreachable := r.gatherer.Gather(ctx, names)
	return EventReport{events, unreachable}, nil
}

// Follow calls show with the events in last, and then with new ones every second until ctx ends. It
// writes to notes when a master becomes unreachable or returns.
func (r *EventReader) Follow(ctx context.Context, last EventReport, show func([]event.Event) error, notes io.Writer) error {
	for {
		if err := show(last.Events); err != nil || !sleep.For(ctx, time.Second) {
			return err
		}
		next, err := r.Next(ctx)
		if err != nil || ctx.Err() != nil {
			return err
		}
		for _, s := range next.Unreachable {
			if !last.lacks(s.Master) {
				fmt.Fprintf(notes, "no more events from %s: %s\n", plain.Text(s.Master), plain.Text(s.Error))
			}
		}
		for _, s := range last.Unreachable {
			if !next.lacks(s.Master) {
				fmt.Fprintf(notes, "events from %s again\n", s.Master)
			}
		}
		last = next
	}
}

func (r EventReport) lacks(master string) bool {
	return slices.ContainsFunc(r.Unreachable, func(s event.Silent) bool { return s.Master == master })
}
