package withdraw

import (
	"context"
	"time"

	"github.com/hactl/hactl/internal/agent/part"
	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/ops/maintenance"
	"github.com/hactl/hactl/internal/status/downtime"
	"github.com/hactl/hactl/internal/status/event"
)

const (
	lapsesEvery = 3 * time.Second
	endTime     = 5 * time.Minute // for a machine to become healthy; then its lapse begins again
)

// Lapses is the agent's part that ends a maintenance which nobody has renewed, as after hactl reboot has lost its connection.
// Only etcd's leader counts the time, by its own clock. So none passes while there is no quorum for a renewal.
type Lapses struct {
	Roster func() *downtime.Roster // nil: it is unknown
	Leads  func(context.Context) bool
	End    func(ctx context.Context, machine string, all downtime.Roster) (changed bool, err error)
	Record func(event.Event)

	since map[int64]time.Time // when each record was first seen, by its revision
}

// NewLapses returns the part for the records that k has read.
func NewLapses(env part.Env, k *Keeper) *Lapses {
	return &Lapses{
		Roster: k.roster.Load, Leads: env.Etcd.IsLeader, Record: env.Record,
		End: func(ctx context.Context, machine string, all downtime.Roster) (bool, error) {
			result, err := maintenance.EndLapsed(ctx, maintenance.Options{Layout: env.Layout, Machine: machine, Timeout: endTime}, all)
			return result != nil && result.Changed, err
		},
	}
}

// Run works until ctx ends.
func (l *Lapses) Run(ctx context.Context) error {
	for sleep.For(ctx, lapsesEvery) {
		if all := l.Roster(); all != nil {
			l.step(ctx, *all, time.Now())
		}
	}
	return nil
}

func (l *Lapses) step(ctx context.Context, all downtime.Roster, now time.Time) {
	before := l.since
	l.since = map[int64]time.Time{}
	for _, r := range all.Records {
		if r.Lapse <= 0 || !l.Leads(ctx) {
			continue
		}
		since, seen := before[r.Revision()]
		if !seen {
			since = now
		}
		if now.Sub(since) < r.Lapse {
			l.since[r.Revision()] = since
			continue
		}
		if changed, err := l.End(ctx, r.Machine, all); changed || err != nil {
			why := "nobody has renewed it for " + r.Lapse.String()
			l.Record(event.Event{Source: "maintenance", Unit: "machine/" + r.Machine, Action: "end", Reason: why, Result: event.ResultOf(err)})
		}
	}
}
