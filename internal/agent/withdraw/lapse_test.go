package withdraw

import (
	"context"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/status/downtime"
	"github.com/hactl/hactl/internal/status/event"
	"github.com/hactl/hactl/test/etcdtest"
	"github.com/hactl/hactl/test/must"
)

func TestMain(m *testing.M) { etcdtest.VerifyTestMain(m) }

func TestAMaintenanceLapsesUnlessItIsRenewed(t *testing.T) {
	ctx, etcd := t.Context(), etcdtest.Shared(t).Client()
	read := func() downtime.Roster { return must.Get(downtime.Read(ctx, etcd))(t) }
	renew := func(machine string, lapse time.Duration) {
		r, _ := read().Of(machine)
		r.Maintenance, r.Lapse = status.Maintenance{Machine: machine, State: status.ReadyToGo}, lapse
		must.Get(read().Put(ctx, etcd, r))(t)
	}
	leads, ended, events := true, "", 0
	l := &Lapses{
		Leads: func(context.Context) bool { return leads }, Record: func(event.Event) { events++ },
		End: func(_ context.Context, machine string, _ downtime.Roster) (bool, error) {
			ended += machine
			return true, nil
		},
	}
	at := func(minute int64, want string) {
		t.Helper()
		l.step(ctx, read(), time.Unix(60*minute, 0))
		if ended != want || events != len(want)/2 {
			t.Fatalf("at minute %d, %q has ended, with %d events; want %q", minute, ended, events, want)
		}
	}
	renew("w1", 5*time.Minute)
	renew("w2", 0)
	at(0, "")
	renew("w1", 5*time.Minute)
	at(4, "")
	at(8, "")
	leads = false // as without a quorum
	at(20, "")
	leads = true
	at(21, "")
	at(26, "w1")
	at(27, "w1") // it has not become healthy, and is tried again later
	at(32, "w1w1")
}
