package observe

import (
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/lb"
	"github.com/hactl/hactl/internal/lb/pool"
	"github.com/hactl/hactl/internal/status/event"
)

func TestEjections(t *testing.T) {
	is := func(s pool.State) lb.BackendStatus { return lb.BackendStatus{Name: "m2", State: s} }
	drained, distrusted := is(pool.Draining), is(pool.Ready)
	drained.Drained, distrusted.Distrusted = true, true
	var known map[string]bool
	var got []string
	for _, b := range []lb.BackendStatus{
		is(pool.Ejected), is(pool.Ready), is(pool.Ready), is(pool.Ejected), is(pool.Ejected), is(pool.Starting), is(pool.Ready), drained, is(pool.Ready), distrusted,
	} {
		now, events := ejections(known, []lb.BackendStatus{b}, known == nil)
		known = now
		for _, e := range events {
			got = append(got, e.Action+" "+e.Unit)
		}
	}
	want := "admit backend:m2, eject backend:m2, admit backend:m2, eject backend:m2"
	if text := strings.Join(got, ", "); text != want {
		t.Errorf(" got %s\nwant %s", text, want)
	}
}

// An ejection ends in the events, also if the agent did not run when it ended.
func TestAnEjectionEndsAfterARestart(t *testing.T) {
	told := func(action, name string) event.Event {
		return event.Event{Source: sourceBalancer, Unit: backendUnit + name, Action: action}
	}
	known := stillEjected([]event.Event{told("eject", "m1"), told("eject", "m2"), told("admit", "m1"), told("eject", "m3")})
	_, events := ejections(known, []lb.BackendStatus{{Name: "m1", State: pool.Ready}, {Name: "m2", State: pool.Ready}, {Name: "m3", State: pool.Ejected}}, true)
	if len(events) != 1 || events[0].Action != "admit" || events[0].Unit != "backend:m2" {
		t.Errorf("%+v", events)
	}
}
