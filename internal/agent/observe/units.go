package observe

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/agent/part"
	"github.com/hactl/hactl/internal/base/beat"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/status/event"
	"github.com/hactl/hactl/internal/units"
)

const sourceSupervisor, unknownReason = "supervisor", "not known why"

// Units records when a process has ended and when its unit is active again, both of which
// are the supervisor's doing. It asks a supervisor that sends signals after each of them, and any
// other once a second.
type Units struct {
	part.Env
}

// Run records until ctx ends.
func (u *Units) Run(ctx context.Context) error {
	signals, _ := u.Manager.(interface{ Changed() <-chan struct{} })
	pause := time.Second
	if signals != nil {
		pause = 10 * time.Second
	}
	var known map[string]units.State
	limit := eventLimit{}
	for {
		var changed <-chan struct{}
		if signals != nil {
			changed = signals.Changed() // before asking, so that nothing is missed in between
		}
		asked, cancel := context.WithTimeout(ctx, 5*time.Second)
		states, err := u.Manager.Units(asked)
		cancel()
		if err == nil {
			var events []event.Event
			known, events = unitEvents(known, states)
			for _, e := range limit.filter(events, time.Now()) {
				u.Record(e)
			}
		}
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		case <-beat.After(pause):
		}
	}
}

// A unit that ends ten times a second would push all other events out of the file within minutes.
// So only the first events of each unit within a window are kept, and the last one, once the unit
// has been quiet for a while.
const (
	maxEvents   = 20
	limitWindow = 10 * time.Minute
	quietTime   = 10 * time.Second
)

// eventLimit limits the number of events for each unit. Create it with make.
type eventLimit map[string]*unitLimit

// unitLimit is the state of one unit.
type unitLimit struct {
	began  time.Time   // start of the window
	passed int         // events kept within it
	left   int         // events dropped since the last one that was kept
	held   event.Event // the last of those, which will be written once the unit is quiet
}

// filter returns the events that are kept, all of which happened at the time now, and held events
// of units that are quiet. It only changes t.
func (t eventLimit) filter(events []event.Event, now time.Time) []event.Event {
	var out []event.Event
	for _, e := range events {
		k := t[e.Unit]
		if k == nil {
			k = &unitLimit{began: now}
			t[e.Unit] = k
		} else if now.Sub(k.began) >= limitWindow {
			k.began, k.passed = now, 0
		}
		e.Time = now
		k.passed++
		if k.passed > maxEvents {
			k.left, k.held = k.left+1, e
			continue
		}
		out = append(out, withDropped(e, k.left))
		k.left = 0
	}
	for _, unit := range slices.Sorted(maps.Keys(t)) {
		if k := t[unit]; k.left > 0 && now.Sub(k.held.Time) >= quietTime {
			out = append(out, withDropped(k.held, k.left-1))
			k.left = 0
		}
	}
	return out
}

// withDropped returns e with the number of events that were dropped before it.
func withDropped(e event.Event, left int) event.Event {
	if left > 0 {
		e.Detail += fmt.Sprintf("; %d earlier events were dropped", left)
	}
	return e
}

// unitEvents returns the events that explain the differences between the known states and the new
// ones. known is nil at first.
func unitEvents(known map[string]units.State, states []units.State) (map[string]units.State, []event.Event) {
	now := make(map[string]units.State, len(states))
	var events []event.Event
	for _, s := range states {
		now[s.Name] = s
		before, seen := known[s.Name]
		if !seen {
			if role, which := roleOf(s); role != "" { // it may have had this role for long
				events = append(events, event.Event{Source: sourceSupervisor, Unit: s.Name, Action: role, Reason: event.AsFound, Detail: which, Result: "ok"})
			}
			continue
		}
		if before.MainPID != 0 && before.MainPID != s.MainPID {
			events = append(events, event.Event{
				Source: sourceSupervisor, Unit: s.Name, Action: "ended", Reason: cmp.Or(s.LastExit, unknownReason), Detail: "pid " + strconv.Itoa(before.MainPID),
			})
		}
		active := s.Active == units.Active
		wasActive := before.Active == units.Active && before.MainPID == s.MainPID
		if active && !wasActive {
			events = append(events, event.Event{
				Source: sourceSupervisor, Unit: s.Name, Action: "active", Reason: "serves",
				Detail: fmt.Sprintf("pid %d, restarts %d", s.MainPID, s.Restarts), Result: "ok",
			})
		}
		had, old := roleOf(before)
		switch role, which := roleOf(s); {
		case which == old:
		case role != "":
			events = append(events, event.Event{Source: sourceSupervisor, Unit: s.Name, Action: role, Reason: "elected", Detail: which, Result: "ok"})
		case had != "" && before.MainPID == s.MainPID:
			events = append(events, event.Event{Source: sourceSupervisor, Unit: s.Name, Action: "yields", Reason: cmp.Or(s.Status, unknownReason), Detail: old})
		}
	}
	return now, events
}

// roleOf returns a unit's current role in the cluster, from its own status line: an etcd member
// "leads" in "term 5", a podmaster "holds" its singleton with "token 4001".
func roleOf(s units.State) (role, which string) {
	parts := strings.Split(s.Status, ", ")
	holdsLeases := strings.HasPrefix(s.Name, "podmaster@") || s.Name == master.VIP
	switch {
	case s.Name == master.Etcd && len(parts) == 3 && parts[0] == "leader": // leader, 3 members, term 5
		return "leads", parts[2]
	case holdsLeases && len(parts) >= 2 && parts[0] == "holding": // holding, token 4001, pid 77
		return "holds", parts[1]
	}
	return "", ""
}
