package rotation

import (
	"slices"
	"time"
)

// Report is what a master's agent writes to etcd about a spec.
type Report struct {
	Master string `json:"master"`
	Round  string `json:"round"`         // Spec.Round
	Done   bool   `json:"done"`          // the master's files and programs have reached the stage
	Why    string `json:"why,omitempty"` // if not Done: the reason
}

// state is everything that the next step depends on.
type state struct {
	spec    Spec
	masters []string
	reports []Report
	renewed bool // nothing needs the old key any more; found out after the spec was confirmed
	now     time.Time
}

// action is a kind of step.
type action int

const (
	awaitMasters action = iota // that have not confirmed the stage
	awaitOthers                // that learn the new key during Spec.Pause
	renew                      // replace what was made with the old key
	advance                    // to the next stage
	finish
	giveUp // another command continues the rotation
)

type step struct {
	do      action
	masters []string // those to wait for
}

// next decides what to do. Nothing else moves a rotation on.
func next(s state) step {
	if s.spec.Stage == Done {
		return step{do: finish}
	}
	if missing := unconfirmed(s); len(missing) > 0 {
		return step{awaitMasters, missing}
	}
	if s.spec.pausing(s.now) {
		return step{do: awaitOthers}
	}
	if s.spec.Stage == Issue && !s.renewed {
		return step{do: renew}
	}
	return step{do: advance}
}

// unconfirmed lists the masters that have not confirmed the spec.
func unconfirmed(s state) []string {
	var missing []string
	for _, m := range s.masters {
		i := slices.IndexFunc(s.reports, func(r Report) bool { return r.Master == m })
		if i < 0 || s.reports[i].Round != s.spec.Round || !s.reports[i].Done {
			missing = append(missing, m)
		}
	}
	return missing
}
