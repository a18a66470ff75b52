package watchdog

import (
	"slices"
	"time"
)

// Observation is what a round found out about a unit.
type Observation struct {
	At      time.Time
	Blind   bool      // the supervisor did not answer, so the process is unknown
	PID     int       // the main process; 0: there is none
	Since   time.Time // when that process started; zero: unknown
	Stopped Reason    // Stopped when the process is in state T, Frozen when its control group is; else empty
	Err     error     // of the probe
	Work    string    // if the probe failed: the work that the process says it is doing; empty: none
	Sick    string    // a dependency that is sick; empty: none
	Late    bool      // the round came much too late, because the watchdog itself was frozen
	Sampled bool      // the use of resources was measured in this round
	Over    string    // with Sampled: which limits are exceeded, for people; empty: none
	Off     bool      // the unit is stopped, and its supervisor will not start it
	Again   int       // how often its supervisor has restarted it
	Excused bool      // a dependency is sick whose absence may end the process
}

// History is what Decide needs to know about a unit. The zero value is for a unit without any
// observation.
type History struct {
	Blind    bool
	Paused   bool
	PID      int
	Since    time.Time
	Answered bool        // this process has answered a probe
	Failing  bool        // the last probe failed
	Fails    int         // failures that count now
	Good     int         // good answers in a row
	Stops    int         // rounds in a row in state T, or frozen
	Work     string      // the work that excused it in the last round
	WorkedAt time.Time   // since when it has been at work, without a good answer in between
	Sick     string      // the dependency that was sick in the last round
	Asleep   bool        // the last round came too late to count
	Restarts []time.Time // by the watchdog, oldest first; kept when the process changes
	Ends     []time.Time // when processes ended by themselves: the last Policy.Budget within the window; kept when the process changes
	Again    int         // the last Observation.Again
	Counted  bool        // Again is valid

	StopReason Reason    // the reason for Stops
	Over       string    // which limits the last measurement exceeded
	OverSince  time.Time // when the first of these measurements in a row was made
}

// Observe returns the history with another observation. grace is the unit's own. It is pure.
func (h History) Observe(p Policy, grace time.Duration, o Observation) History {
	h.Blind = o.Blind
	if o.Blind {
		return h
	}
	h = h.ended(p, o)
	if o.PID != h.PID {
		h = History{
			Paused: h.Paused, Restarts: h.Restarts, Ends: h.Ends, Again: h.Again, Counted: h.Counted,
			PID: o.PID, Since: o.Since,
		}
		if h.Since.IsZero() {
			h.Since = o.At
		}
	}
	h.Sick, h.Asleep = o.Sick, o.Late
	if o.PID == 0 {
		return h
	}
	switch {
	case o.Stopped == "":
		h.Stops = 0
	case !o.Late:
		h.Stops++
		h.StopReason = o.Stopped
	}
	h = h.measured(o)
	h.Failing = o.Err != nil
	h = h.atWork(p, o)
	switch {
	case h.Work != "":
		// It does not answer because of its work, and says so. That is not a hang.
		h.Good, h.Fails = 0, 0
	case o.Err == nil:
		h.Answered = true
		h.Good++
		if h.Good >= p.Rise {
			h.Fails = 0
		}
	case o.Late:
		h.Good = 0
	case o.Sick != "":
		// While it may be the dependency's fault, failures do not count, nor do those just
		// before.
		h.Good, h.Fails = 0, 0
	case !h.Answered && o.At.Sub(h.Since) < grace:
		h.Good = 0
	default:
		h.Good = 0
		h.Fails++
	}
	return h
}

// atWork records the work that the process says it is doing, for at most Policy.Work.
func (h History) atWork(p Policy, o Observation) History {
	h.Work = ""
	switch {
	case o.Err == nil:
		h.WorkedAt = time.Time{}
	case o.Work != "":
		if h.WorkedAt.IsZero() {
			h.WorkedAt = o.At
		}
		if o.At.Sub(h.WorkedAt) < p.Work {
			h.Work = o.Work
		}
	}
	return h
}

// ended counts the processes that have ended by themselves. The count ends when somebody stops
// the unit.
func (h History) ended(p Policy, o Observation) History {
	more, known := o.Again-h.Again, h.Counted
	h.Again, h.Counted = o.Again, true
	if o.Off || o.Excused {
		h.Ends = nil
		return h
	}
	ends := within(h.Ends, p.Window, o.At)
	if known && more > 0 {
		ends = append(ends, slices.Repeat([]time.Time{o.At}, min(more, p.Budget))...)
	}
	h.Ends = ends[max(0, len(ends)-p.Budget):]
	return h
}

// lastEnd returns the last of Ends; zero: there is none.
func (h History) lastEnd() time.Time {
	if len(h.Ends) == 0 {
		return time.Time{}
	}
	return h.Ends[len(h.Ends)-1]
}

// crashing reports whether the unit is in a crash loop: its processes have ended as often as
// the budget allows restarts, and none has lived and answered for a grace since.
func (h History) crashing(p Policy, now time.Time) bool {
	settled := h.PID != 0 && h.Answered && now.Sub(h.Since) >= p.Grace
	return !settled && len(within(h.Ends, p.Window, now)) >= p.Budget
}

// measured records which limits are exceeded. Only measurements in an unbroken row count, and
// none while a dependency is sick, because requests that wait for it pile up.
func (h History) measured(o Observation) History {
	switch {
	case o.Late, o.Sick != "":
		h.Over, h.OverSince = "", time.Time{}
	case !o.Sampled:
	case o.Over == "":
		h.Over, h.OverSince = "", time.Time{}
	default:
		if h.OverSince.IsZero() {
			h.OverSince = o.At
		}
		h.Over = o.Over
	}
	return h
}

// leaks reports whether a limit has been exceeded for long enough.
func (h History) leaks(p Policy, now time.Time) bool {
	return h.Over != "" && now.Sub(h.OverSince) >= p.LeakHold
}

// Restarted returns the history after a restart that began at now.
func (h History) Restarted(p Policy, now time.Time) History {
	h.Restarts = append(h.recent(p.Window, now), now)
	h.Counted = false // the supervisor may count this restart, too
	return h
}

// recent returns the restarts in the last window. It ignores times in the future, which exist
// after the clock was set back, because they would count for very long.
func (h History) recent(window time.Duration, now time.Time) []time.Time {
	return within(h.Restarts, window, now)
}

func within(times []time.Time, window time.Duration, now time.Time) []time.Time {
	var out []time.Time
	for _, t := range times {
		if !t.After(now) && now.Sub(t) < window {
			out = append(out, t)
		}
	}
	return out
}
