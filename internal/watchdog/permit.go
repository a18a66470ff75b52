package watchdog

import (
	"cmp"
	"context"
	"fmt"
	"time"
)

// RestartRequest is a request for a restart.
type RestartRequest struct {
	Unit   string
	Reason Reason
	// Gentle means that the unit works, so the restart can wait (Leak).
	Gentle bool
}

// Permit returns an error if a unit may not be restarted now. Otherwise release, which may be
// nil, is called when the restart is over. It should return within a few seconds. If it does
// not, the restart is refused and requested again later.
type Permit func(ctx context.Context, ask RestartRequest) (release func(), err error)

// Turns is the rule while the masters cannot ask each other. The wall clock is divided into
// slots, and each master begins restarts only in the first half of its own. No two masters
// restart at the same time, as long as their clocks differ by less than twice Guard, and a
// restart takes less than half a Slot.
type Turns struct {
	Index   int           // this master's number, from 0, in an order that is the same on all masters
	Masters int           // the number of masters
	Slot    time.Duration // default 30s: an API server takes less than half of it to serve again
	Guard   time.Duration // nothing begins this close to the ends of the half slot; default Slot/10
}

// Permit implements the type Permit.
func (t Turns) Permit(context.Context, RestartRequest) (release func(), err error) {
	if wait := t.wait(time.Now()); wait > 0 {
		return nil, fmt.Errorf("it is another master's time slot; ours begins in %v", wait.Round(time.Second))
	}
	return func() {}, nil
}

// wait returns how long it is until this master's time slot; 0: it is now.
func (t Turns) wait(now time.Time) time.Duration {
	if t.Masters <= 1 {
		return 0
	}
	slot := cmp.Or(t.Slot, 30*time.Second)
	guard := cmp.Or(t.Guard, slot/10)
	round := slot * time.Duration(t.Masters)
	into := time.Duration(now.UnixNano() % int64(round))
	from := slot*time.Duration(t.Index) + guard
	if into >= from && into < from+slot/2-2*guard {
		return 0
	}
	return (from - into + round) % round
}
