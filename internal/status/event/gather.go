package event

import (
	"context"
	"sync"
	"time"
)

// Gatherer repeatedly asks all masters for new events.
type Gatherer struct {
	// Ask asks one master.
	Ask   func(ctx context.Context, master string, q Query) ([]Event, error)
	Since time.Time // how far back the first request goes
	Unit  string    // as in Query

	heard map[string]time.Time // time of the latest event of each master that has answered
}

// Silent is a master that did not answer, with the reason.
type Silent struct {
	Master string `json:"master"`
	Error  string `json:"error"`
}

// Gather asks all masters at the same time, and returns their new events in order of time.
func (g *Gatherer) Gather(ctx context.Context, masters []string) ([]Event, []Silent) {
	answers, errs := make([][]Event, len(masters)), make([]error, len(masters))
	queries := make([]Query, len(masters))
	var wg sync.WaitGroup
	for i, m := range masters {
		queries[i] = Query{After: g.Since, Unit: g.Unit}
		if last, ok := g.heard[m]; ok {
			queries[i].After = last
		}
		wg.Go(func() { answers[i], errs[i] = g.Ask(ctx, m, queries[i]) })
	}
	wg.Wait()
	events, silent := []Event{}, []Silent{}
	for i, m := range masters {
		if errs[i] != nil {
			silent = append(silent, Silent{m, errs[i].Error()})
			continue
		}
		latest := queries[i].After
		if n := len(answers[i]); n > 0 {
			latest = answers[i][n-1].Time
		}
		if g.heard == nil {
			g.heard = map[string]time.Time{}
		}
		g.heard[m] = latest
		for _, e := range answers[i] {
			e.Master = m // events written by commands do not name their master
			events = append(events, e)
		}
	}
	Sort(events)
	return events, silent
}

// Heard reports whether any master has ever answered.
func (g *Gatherer) Heard() bool { return len(g.heard) > 0 }
