package observe

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/status/event"
	"github.com/hactl/hactl/internal/units"
)

func TestUnitEvents(t *testing.T) {
	running := units.State{Name: "u", Active: units.Active, MainPID: 7}
	tell := func(before, now units.State) string {
		known, events := unitEvents(nil, []units.State{before})
		if len(events) > 0 {
			t.Errorf("the first look tells %+v", events)
		}
		_, events = unitEvents(known, []units.State{now})
		var words []string
		for _, e := range events {
			words = append(words, fmt.Sprintf("%s (%s)", e.Action, e.Reason))
		}
		return strings.Join(words, ", ")
	}
	for want, c := range map[string][2]units.State{
		"":                                       {running, {Name: "u", Active: units.Active, MainPID: 7, Status: "busy"}},
		"ended (signal: killed)":                 {running, {Name: "u", Active: units.Activating, LastExit: "signal: killed"}},
		"ended (watchdog), active (serves)":      {running, {Name: "u", Active: units.Active, MainPID: 8, LastExit: "watchdog"}},
		"active (serves)":                        {{Name: "u", Active: units.Activating, MainPID: 7}, running},
		"ended (not known why), active (serves)": {running, {Name: "u", Active: units.Active, MainPID: 9}},
	} {
		if got := tell(c[0], c[1]); got != want {
			t.Errorf("%+v:\n got %q\nwant %q", c, got, want)
		}
	}
}

// A new etcd leader or singleton holder is recorded, but not every change of a status line.
func TestMaintenanceIsRecorded(t *testing.T) {
	for _, c := range []struct{ unit, before, now, want string }{
		{"hactl-etcd", "follower of m2, 3 members, term 4", "leader, 3 members, term 5", "leads term 5"},
		{"hactl-etcd", "leader, 3 members, term 5", "leader, 2 members, term 5", ""},
		{"hactl-etcd", "leader, 3 members, term 5", "leader, 3 members, term 7", "leads term 7"},
		{"hactl-etcd", "leader, 3 members, term 5", "follower of m2, 3 members, term 6", "yields term 5"},
		{"podmaster@s", "waiting; m2 holds, token 3", "holding, token 4", "holds token 4"},
		{"podmaster@s", "holding, token 4", "holding, token 4, pid 12", ""},
		{"podmaster@s", "holding, token 4, pid 12", "holding, token 6, pid 13", "holds token 6"},
		{"podmaster@s", "holding, token 4, pid 12", "waiting; m2 holds, token 5", "yields token 4"},
		{"hactl-lb", "holding, token 4", "leader, 3 members, term 7", ""},
	} {
		state := func(status string) []units.State {
			return []units.State{{Name: c.unit, Active: units.Active, MainPID: 7, Status: status}}
		}
		known, first := unitEvents(nil, state(c.before))
		if role, _ := roleOf(state(c.before)[0]); (role != "") != (len(first) == 1 && first[0].Reason == "as found") {
			t.Errorf("%s: %q at the first look: %+v", c.unit, c.before, first)
		}
		_, events := unitEvents(known, state(c.now))
		got := ""
		for _, e := range events {
			got += e.Action + " " + e.Detail
		}
		if got != c.want {
			t.Errorf("%s: %q, then %q: told %q, want %q", c.unit, c.before, c.now, got, c.want)
		}
	}
}

// A crash loop does not displace all other events, and its end is recorded.
func TestCrashLoopsAreThinnedOut(t *testing.T) {
	few, now := eventLimit{}, time.Unix(1000, 0)
	one := func(unit, what string) []event.Event {
		return []event.Event{{Unit: unit, Action: what, Detail: "pid 1"}}
	}
	passed := 0
	for range 500 {
		passed += len(few.filter(one("u", "ended"), now))
		now = now.Add(100 * time.Millisecond)
	}
	if passed != maxEvents {
		t.Errorf("%d of 500 events within 50 s passed, want %d", passed, maxEvents)
	}
	if got := few.filter(one("other", "active"), now); len(got) != 1 || got[0].Unit != "other" {
		t.Errorf("another unit's event: %+v", got)
	}
	if got := few.filter(one("u", "active"), now); len(got) != 0 {
		t.Errorf("passed: %+v", got)
	}
	last := now
	if got := few.filter(nil, now.Add(quietTime-1)); len(got) != 0 {
		t.Errorf("not quiet yet, and told: %+v", got)
	}
	got := few.filter(nil, now.Add(quietTime))
	if len(got) != 1 || got[0].Action != "active" || !got[0].Time.Equal(last) || got[0].Detail != "pid 1; 480 earlier events were dropped" {
		t.Errorf("quiet, and told: %+v", got)
	}
	if got := few.filter(nil, now.Add(time.Hour)); len(got) != 0 {
		t.Errorf("told twice: %+v", got)
	}
	if got := few.filter(one("u", "ended"), now.Add(time.Hour)); len(got) != 1 || got[0].Detail != "pid 1" {
		t.Errorf("in the next window: %+v", got)
	}
}
