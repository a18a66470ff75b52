package withdraw

import "time"

const (
	// serveAfter is how long the cluster must need this master before it serves again. A hand-over or one slow
	// answer takes less.
	serveAfter = 5 * time.Second
	// withdrawAfter is how long it must then have been dispensable, so that its API server does not come and go.
	withdrawAfter = 30 * time.Second
)

// desiredState is what should become of the units.
type desiredState int

const (
	leaveAlone desiredState = iota
	stop
	serve
)

// rule decides for a master that is in maintenance. Its zero value has seen nothing yet.
type rule struct {
	desired desiredState
	needed  bool      // at the last evaluation
	since   time.Time // since when all evaluations have agreed on that
}

// next takes the result of an evaluation, and returns the desired state. It is pure.
func (r *rule) next(needed bool, now time.Time) desiredState {
	if r.since.IsZero() || needed != r.needed {
		r.needed, r.since = needed, now
	}
	switch lasts := now.Sub(r.since); {
	case needed && lasts >= serveAfter:
		r.desired = serve
	case needed:
	case r.desired != serve || lasts >= withdrawAfter:
		r.desired = stop
	}
	return r.desired
}
