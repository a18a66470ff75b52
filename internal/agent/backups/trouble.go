package backups

import (
	"context"
	"slices"
	"time"

	"github.com/hactl/hactl/internal/agent/etcdconn"
	"github.com/hactl/hactl/internal/backup/ledger"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/status/collect"
	"github.com/hactl/hactl/internal/status/event"
)

// recordTroubles records one event in the cluster when the backups begin to be late, to fail, or
// not to be restorable, and one when that ends. Only the leader's agent does it, because the
// masters' clocks may differ.
func (b *Scheduler) recordTroubles(ctx context.Context, s ledger.State) error {
	if _, events := troubleEvents(s, b.Plan, time.Now()); len(events) == 0 || !etcdconn.Leads(ctx, b.Member) {
		return nil
	}
	var events []event.Event
	err := b.Ledger.Update(ctx, func(now *ledger.State) {
		now.Streams = s.Streams
		now.Troubles, events = troubleEvents(*now, b.Plan, time.Now())
	})
	if err != nil {
		return err
	}
	for _, e := range events {
		b.Record(e)
	}
	return nil
}

// troubleEvents returns what hactl status reports about the backups now, and the events about what
// has changed since s.Troubles.
func troubleEvents(s ledger.State, plan config.Backup, now time.Time) (troubles []ledger.Trouble, events []event.Event) {
	if len(plan.To) > 0 {
		for _, r := range status.BackupTroubles(collect.BackupsOf(plan, s), now) {
			t := ledger.Trouble{Code: r.Code, Object: r.Object}
			troubles = append(troubles, t)
			if !slices.Contains(s.Troubles, t) {
				events = append(events, event.Event{Source: sourceBackup, Unit: "backup", Action: "warn", Reason: r.Code, Detail: r.Text})
			}
		}
	}
	for _, t := range s.Troubles {
		if !slices.Contains(troubles, t) {
			events = append(events, event.Event{Source: sourceBackup, Unit: "backup", Action: "end", Reason: t.Code, Detail: t.Object, Result: "ok"})
		}
	}
	return troubles, events
}
