package repair

import (
	"testing"
	"time"

	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/status/event"
	"github.com/hactl/hactl/internal/status/older"
	"github.com/hactl/hactl/internal/watchdog"
)

func TestHeldMeansWantedButNotAllowed(t *testing.T) {
	for reason, want := range map[watchdog.Reason]bool{
		watchdog.BudgetUsed: true, watchdog.Refused: true, watchdog.Paused: true,
		watchdog.Dependency: false, watchdog.BackingOff: false, watchdog.Busy: false, watchdog.Blind: false,
	} {
		if got := held(watchdog.Action{Kind: watchdog.Hold, Reason: reason}); got != want {
			t.Errorf("held(%s) = %v, want %v", reason, got, want)
		}
	}
	if held(watchdog.Action{Kind: watchdog.Restart, Reason: watchdog.NoAnswer}) {
		t.Error("a restart is not held")
	}
}

func TestDecisionEventIsComplete(t *testing.T) {
	at := time.Date(2026, 11, 22, 12, 0, 0, 0, time.UTC)
	hung := watchdog.Action{Kind: watchdog.Restart, Reason: watchdog.NoAnswer, Detail: "3 of 3"}
	for name, c := range map[string]struct {
		d    watchdog.Decision
		want event.Event
	}{
		"a restart begins": {
			watchdog.Decision{At: at, Unit: "u", Action: hung, Error: "timeout"},
			event.Event{Time: at, Source: "watchdog", Unit: "u", Action: "restart", Reason: "no answer", Detail: "3 of 3: timeout", Result: "begun"},
		},
		"its result": {
			watchdog.Decision{At: at, Unit: "u", Action: hung, Done: true, Took: 2 * time.Second},
			event.Event{Time: at, Source: "watchdog", Unit: "u", Action: "restart", Reason: "no answer", Detail: "3 of 3", Result: "ok", Took: 2},
		},
		"a bad result": {
			watchdog.Decision{At: at, Unit: "u", Action: hung, Done: true, Took: time.Second, Error: "job failed"},
			event.Event{Time: at, Source: "watchdog", Unit: "u", Action: "restart", Reason: "no answer", Detail: "3 of 3", Result: "job failed", Took: 1},
		},
		"a pause of all": {
			watchdog.Decision{At: at, Action: watchdog.Action{Kind: watchdog.PauseKind, Reason: watchdog.Ordered, Detail: "by me"}},
			event.Event{Time: at, Source: "watchdog", Unit: "*", Action: "pause", Reason: "ordered", Detail: "by me"},
		},
		"a hold": {
			watchdog.Decision{At: at, Unit: "u", Action: watchdog.Action{Kind: watchdog.Hold, Reason: watchdog.Dependency, Detail: "etcd"}, Error: "500"},
			event.Event{Time: at, Source: "watchdog", Unit: "u", Action: "hold", Reason: "dependency is sick", Detail: "etcd: 500"},
		},
	} {
		if got := decided(c.d); got != c.want {
			t.Errorf("%s:\n got %+v\nwant %+v", name, got, c.want)
		}
	}
}

// An older release reads the facts from these texts.
func TestTheWordingStillHasTheFacts(t *testing.T) {
	w, dir := &Watchdog{}, t.TempDir()
	full := w.diskCheck(dir, 101)(t.Context())
	a := watchdog.Action{Kind: watchdog.Hold, Reason: watchdog.BudgetUsed, Detail: "5 restarts"}
	read := &status.Watchdog{
		Targets: []status.WatchTarget{{Held: true, Reason: a.String()}},
		Notices: []status.WatchNotice{{Code: status.CodeDiskLow, Text: full.Error()}},
	}
	older.CompleteWatchdog(read)
	if space, _ := w.space.Load(diskNotice + dir); space != read.Notices[0].NoticeFacts {
		t.Errorf("%v: read %+v, want %+v", full, read.Notices[0].NoticeFacts, space)
	}
	if got := read.Targets[0]; got.Cause != "budget spent" || got.Detail != a.Detail {
		t.Errorf("read %+v", got)
	}
}
