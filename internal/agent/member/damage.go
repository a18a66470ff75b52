package member

import (
	"context"
	"fmt"
	"time"

	"github.com/hactl/hactl/internal/etcdcluster/etcdadmin"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/status/event"
)

// compareRetry is the pause between two comparisons for one alarm CORRUPT. Each reads every key.
const compareRetry = 15 * time.Second

// settleAlarm makes the alarm CORRUPT name the members that a majority finds damaged, so that their
// agents replace them, and ends it if there are none. Every agent does this, because any other may be
// down; etcd refuses all requests meanwhile, so there is no lock to take, and no client to disturb.
func (r *Rejoiner) settleAlarm(ctx context.Context) error {
	if time.Since(r.settled) < compareRetry {
		return nil
	}
	raised, ended, err := r.Admin.ReconcileCorruptAlarm(ctx)
	r.settled = time.Now()
	report := func(action, why string, alarms []etcdadmin.Alarm) {
		for _, a := range alarms {
			r.Record(event.Event{Source: event.SourceMembership, Unit: master.Etcd, Action: action, Reason: why, Result: "ok", Detail: a.Kind + " of " + a.Cause()})
		}
	}
	report("alarm", "its data differs from the majority's", raised)
	report("disarm", "a majority has the same data, and the alarm names no member that differs", ended)
	if err != nil {
		return fmt.Errorf("alarm CORRUPT: %w", err)
	}
	return nil
}
