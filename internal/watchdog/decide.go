package watchdog

import (
	"fmt"
	"time"
)

// failedChecks is the format of an action's detail: how many checks have failed in a row, and how many cause a restart.
const failedChecks = "%d of %d"

// FailedChecks reads that detail back from a stored event. ok is false for any other detail.
func FailedChecks(detail string) (failed, limit int, ok bool) {
	_, err := fmt.Sscanf(detail, failedChecks, &failed, &limit)
	return failed, limit, err == nil
}

// Kind is what to do.
type Kind string

// The kinds of action.
const (
	None    Kind = "none"    // nothing is wrong, or not enough yet
	Restart Kind = "restart" // restart it, by force unless the reason is a leak
	Warn    Kind = "warn"    // something is wrong that a restart does not solve
	Hold    Kind = "hold"    // something is wrong, and a restart is not allowed or would not help

	PauseKind  Kind = "pause"  // somebody paused the watchdog
	ResumeKind Kind = "resume" // the pause has ended
)

// Reason is the reason for an action.
type Reason string

// The reasons of actions.
const (
	Healthy    Reason = "healthy"
	NotRunning Reason = "not running"          // None: up to its supervisor
	Starting   Reason = "starting"             // None: it fails probes within its grace
	Doubt      Reason = "in doubt"             // None: it fails, but not often enough yet
	AtWork     Reason = "at work"              // None: it does not answer because of its work, and says so
	Asleep     Reason = "watchdog was asleep"  // None: the watchdog's own process was frozen
	NoAnswer   Reason = "no answer"            // Restart
	Stopped    Reason = "stopped (state T)"    // Restart
	Frozen     Reason = "frozen (cgroup)"      // Restart
	Leak       Reason = "past a limit"         // Restart, not forced
	Ordered    Reason = "ordered"              // PauseKind, ResumeKind
	TimeOver   Reason = "its time is over"     // ResumeKind
	DiskLow    Reason = "disk nearly full"     // Warn
	ClockSkew  Reason = "clock skew"           // Warn
	Dependency Reason = "dependency is sick"   // Hold
	BackingOff Reason = "backing off"          // Hold
	BudgetUsed Reason = "budget spent"         // Hold
	Paused     Reason = "paused"               // Hold
	Blind      Reason = "supervisor silent"    // Hold: the process is unknown
	Busy       Reason = "another restart"      // Hold: one at a time on a host
	Refused    Reason = "not permitted"        // Hold: Config.Permit said no
	Crashing   Reason = "ends again and again" // Hold: its supervisor restarts it, but that does not help
)

// Action is a decision with its reason.
type Action struct {
	Kind   Kind   `json:"kind"`
	Reason Reason `json:"reason"`
	Detail string `json:"detail,omitempty"` // for people: "3 of 3", the dependency, until when
}

// String returns a text such as "restart (no answer, 3 of 3)".
func (a Action) String() string {
	if a.Detail == "" {
		return fmt.Sprintf("%s (%s)", a.Kind, a.Reason)
	}
	return fmt.Sprintf("%s (%s, %s)", a.Kind, a.Reason, a.Detail)
}

// Decide returns what to do about a unit, given its history. It is pure. The defaults of p must
// be set.
func Decide(p Policy, h History, now time.Time) Action {
	if h.Blind {
		return Action{Hold, Blind, ""}
	}
	if h.PID == 0 {
		if h.crashing(p, now) {
			return crash(h)
		}
		return Action{None, NotRunning, ""}
	}
	var wrong Action
	switch {
	case h.Stops >= p.Fall:
		wrong = Action{Restart, h.StopReason, fmt.Sprintf(failedChecks, h.Stops, p.Fall)}
	case h.Fails >= p.Fall:
		wrong = Action{Restart, NoAnswer, fmt.Sprintf(failedChecks, h.Fails, p.Fall)}
	case h.leaks(p, now):
		wrong = Action{Restart, Leak, fmt.Sprintf("%s for %v", h.Over, p.LeakHold)}
	default:
		return withoutRestart(p, h, now)
	}
	if h.Paused {
		return Action{Hold, Paused, string(wrong.Reason)}
	}
	recent := h.recent(p.Window, now)
	if len(recent) >= p.Budget {
		return Action{Hold, BudgetUsed, fmt.Sprintf("%d restarts within %v", len(recent), p.Window)}
	}
	if n := len(recent); n > 0 {
		if next := recent[n-1].Add(p.pause(n)); now.Before(next) {
			return Action{Hold, BackingOff, fmt.Sprintf("%v after the last restart", p.pause(n))}
		}
	}
	return wrong
}

// crash returns the decision for a unit in a crash loop. Its supervisor already restarts it.
func crash(h History) Action {
	if h.Paused {
		return Action{Hold, Paused, string(Crashing)}
	}
	span := h.Ends[len(h.Ends)-1].Sub(h.Ends[0]).Round(time.Second)
	return Action{Hold, Crashing, fmt.Sprintf("%d ends within %v", len(h.Ends), span)}
}

// withoutRestart returns the decision if there is no reason for a restart.
func withoutRestart(p Policy, h History, now time.Time) Action {
	switch {
	case h.Asleep:
		return Action{None, Asleep, ""}
	case h.crashing(p, now): // does not count ends that a sick dependency excuses
		return crash(h)
	case h.Work != "" && h.Stops == 0:
		return Action{None, AtWork, h.Work}
	case h.Failing && h.Sick != "":
		return Action{Hold, Dependency, h.Sick}
	case h.Stops > 0:
		return Action{None, Doubt, fmt.Sprintf("stopped, %d of %d", h.Stops, p.Fall)}
	case h.Fails > 0:
		return Action{None, Doubt, fmt.Sprintf(failedChecks, h.Fails, p.Fall)}
	case h.Failing:
		return Action{None, Starting, ""}
	case h.Over != "":
		return Action{None, Doubt, h.Over}
	default:
		return Action{None, Healthy, ""}
	}
}
