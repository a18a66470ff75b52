package drill

import (
	"strings"
	"time"

	"github.com/hactl/hactl/internal/drill/load"
	"github.com/hactl/hactl/internal/status/event"
)

// Split says how a client's longest gap was spent, in seconds, as far as the masters' events show it.
type Split struct {
	Detect  float64 `json:"detect"`  // until the failure was noticed
	Decide  float64 `json:"decide"`  // until another master was elected
	Start   float64 `json:"start"`   // until a program that had to start was working
	Route   float64 `json:"route"`   // until the client was sent to a working program
	Unknown float64 `json:"unknown"` // no event shows how it was spent
}

func (s Split) String() string {
	var parts []string
	for _, p := range []struct {
		name    string
		seconds float64
	}{{"detect", s.Detect}, {"decide", s.Decide}, {"start", s.Start}, {"route", s.Route}, {"unknown", s.Unknown}} {
		if p.seconds >= 0.005 {
			parts = append(parts, p.name+" "+seconds(p.seconds))
		}
	}
	return strings.Join(parts, ", ")
}

// Measure finds each client's longest gap since the failure, and how it was spent. It is pure.
func (r *Report) Measure() {
	for i := range r.Clients {
		c := &r.Clients[i]
		since, until := load.Longest(c.Good, r.Harmed, r.ended)
		c.Succeeded, c.Gap = len(c.Good), until.Sub(since).Seconds()
		if until.Sub(since) > 2*c.every { // a shorter one is only the time between two requests
			c.Split = split(r.Events, since, until)
		}
	}
}

// split divides a gap at the events in it, which are sorted by time: the failure was noticed, another master
// was elected (the last of several elections counts), or the same program ran again.
func split(events []event.Event, since, until time.Time) Split {
	var noticed, elected, again time.Time
	starts := false // the elected master had to start the program first
	for _, e := range events {
		if !e.Time.After(since) || !e.Time.Before(until) || e.Reason == event.AsFound {
			continue
		}
		switch e.Action {
		case "leads", "holds":
			elected, starts = e.Time, e.Action == "holds"
		case "active":
			again = e.Time
		case "ended", "restart", "eject":
			if noticed.IsZero() && elected.IsZero() {
				noticed = e.Time
			}
		}
	}
	var s Split
	at := since
	pass := func(t time.Time, part *float64) {
		if !t.IsZero() {
			*part += t.Sub(at).Seconds()
			at = t
		}
	}
	pass(noticed, &s.Detect)
	known := func(part *float64) *float64 { // how the time before the first event was spent is unknown
		if noticed.IsZero() {
			return &s.Unknown
		}
		return part
	}
	rest := &s.Route
	switch {
	case !elected.IsZero():
		pass(elected, known(&s.Decide))
		if starts {
			rest = &s.Start
		}
	case again.After(noticed):
		pass(again, known(&s.Start))
	default:
		rest = known(&s.Route)
	}
	pass(until, rest)
	return s
}

// Worst returns the client with the longest gap.
func (r *Report) Worst() ClientResult {
	w := ClientResult{Client: "-"}
	for _, c := range r.Clients {
		if c.Gap > w.Gap {
			w = c
		}
	}
	return w
}
