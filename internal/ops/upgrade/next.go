package upgrade

import (
	"fmt"
	"slices"
	"time"
)

// Do is what has to happen next.
type Do string

// The possible decisions.
const (
	Work    Do = "work"    // Next.Master does Next.Part
	Wait    Do = "wait"    // until Next.Until
	Stop    Do = "stop"    // a user has to decide how to continue
	Nothing Do = "nothing" // the upgrade is complete
)

// Next is a decision and its reason.
type Next struct {
	Do     Do        `json:"do"`
	Master string    `json:"master,omitempty"`
	Part   Part      `json:"part,omitempty"`
	Until  time.Time `json:"until,omitzero"` // of Wait
	Why    string    `json:"why"`            // one line for people
}

// Decide returns what has to happen next in an upgrade.
func Decide(r Record, now time.Time) Next {
	next := r.first()
	switch {
	case !r.Ended.IsZero() || next.Do == Nothing:
		return Next{Do: Nothing, Why: r.result()}
	case r.Doing != nil: // even if it was interrupted, and even if the upgrade is paused
		return Next{Do: Work, Master: r.Doing.Master, Part: r.Doing.Part, Why: "it has begun"}
	case r.Failed != nil:
		return Next{Do: Stop, Why: fmt.Sprintf("%s of %s: %s", r.Failed.Part, r.Failed.Master, r.Failed.Why)}
	case r.Paused != nil:
		return Next{Do: Stop, Why: "paused by " + r.Paused.By}
	}
	if next.Part == Programs {
		return next // this affects no running program, so it need not wait
	}
	if until := r.earliestStart(next.Master); now.Before(until) {
		return Next{Do: Wait, Master: next.Master, Part: next.Part, Until: until, Why: "the previous master must keep working until then"}
	}
	if until := r.Window.Opens(now); now.Before(until) {
		return Next{Do: Wait, Master: next.Master, Part: next.Part, Until: until, Why: "the window " + string(r.Window) + " is closed"}
	}
	return next
}

// parts returns the parts that each master does, in their order.
func (r Record) parts() []Part {
	switch kind := r.Kind(); {
	case kind.OfHactl():
		return []Part{Programs, Hactl}
	case kind == KindFinalization:
		return []Part{APIServer, Controllers}
	case r.Down():
		return []Part{Programs, Controllers, APIServer}
	}
	return []Part{Programs, APIServer, Controllers}
}

// Last returns the part after which a master runs only the new version.
func (r Record) Last() Part {
	parts := r.parts()
	return parts[len(parts)-1]
}

// first returns the first part that is not done yet.
func (r Record) first() Next {
	for _, part := range r.parts() {
		for _, master := range r.Masters {
			if !r.done(master, part) {
				return Next{Do: Work, Master: master.Name, Part: part, Why: "it is next in the rollout order"}
			}
		}
	}
	return Next{Do: Nothing}
}

func (r Record) done(m Master, part Part) bool {
	switch part {
	case Programs:
		kubernetesDone := m.APIServer == r.To && m.Controllers == r.To
		return m.Ready == r.To || m.Hactl == r.To || kubernetesDone
	case Hactl:
		return m.Hactl == r.To
	case APIServer:
		return m.APIServer == r.To
	default:
		return m.Controllers == r.To
	}
}

// earliestStart returns when the master next may begin, which depends on when the one before it has
// changed.
func (r Record) earliestStart(next string) time.Time {
	var last Master
	changed := 0
	for _, master := range r.Masters {
		if !master.Changed.IsZero() && !master.Changed.Before(r.Began) {
			changed++
		}
		if master.Changed.After(last.Changed) {
			last = master
		}
	}
	if last.Name == next {
		return time.Time{}
	}
	rest := r.Between.Duration()
	if changed == 1 {
		rest = max(rest, r.Canary.Duration())
	}
	return last.Changed.Add(rest)
}

// Steps returns all parts that are not done yet, in the order in which they follow if none fails.
func (r Record) Steps() []Doing {
	r.Masters = slices.Clone(r.Masters)
	var steps []Doing
	for {
		n := r.first()
		if n.Do == Nothing {
			return steps
		}
		steps = append(steps, Doing{Master: n.Master, Part: n.Part})
		r.set(n.Master, n.Part, r.To, time.Time{})
	}
}
