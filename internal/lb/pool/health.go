package pool

import (
	"fmt"
	"time"
)

// State is the state of a backend.
type State int

// The states. Starting means that the first probes have not decided yet.
const (
	Starting State = iota
	Ready
	Draining
	Ejected
)

func (s State) String() string { return [...]string{"starting", "ready", "draining", "ejected"}[s] }

// MarshalText returns the state's name.
func (s State) MarshalText() ([]byte, error) { return []byte(s.String()), nil }

// UnmarshalText parses a state's name.
func (s *State) UnmarshalText(p []byte) error {
	for c := Starting; c <= Ejected; c++ {
		if c.String() == string(p) {
			*s = c
			return nil
		}
	}
	return fmt.Errorf("backend state %q: want starting, ready, draining or ejected", p)
}

// Answer is the result of a probe.
type Answer int

// The answers. They differ in what they mean for old connections.
const (
	// OK: the backend is ready.
	OK Answer = iota
	// NotReady: the backend answers, but must get no new connections, because it says so, or its
	// certificate is invalid. Its old connections work.
	NotReady
	// Gone: nothing listens. If the process has died, the kernel has ended its connections. If
	// they still exist, the backend is shutting down gracefully and finishing them. In both
	// cases there is nothing to cut.
	Gone
	// Silent: no answer in time. The backend is frozen or cut off, so its old connections hang.
	Silent
)

func (a Answer) String() string { return [...]string{"ok", "red", "gone", "silent"}[a] }

// Rules say how many answers change the state.
type Rules struct {
	Rise int // good answers in a row that make a backend ready; default 1
	Fall int // bad answers in a row that take it out; default 2
}

// Health derives the state of a backend from the answers to its probes. The zero value is for a
// backend without any answer yet.
type Health struct {
	State State
	Why   string    // the reason for the last change
	Since time.Time // of the last change

	good, bad, silent int
}

// Change is what Observe has changed.
type Change struct {
	From, To State
	Cut      bool // the old connections hang and must be reset
}

// Observe handles the answer to a probe. why is the answer in words. It returns true if the
// state has changed, or old connections must be cut.
func (h *Health) Observe(r Rules, a Answer, why string, now time.Time) (Change, bool) {
	from := h.State
	if a == OK {
		h.good, h.bad, h.silent = h.good+1, 0, 0
		if from == Ready || h.good < max(1, r.Rise) {
			return Change{}, false
		}
		return h.to(Ready, why, now, false), true
	}
	fall := max(1, r.Fall)
	h.good, h.bad = 0, h.bad+1
	if a == Silent {
		h.silent++
	} else {
		h.silent = 0
	}
	if h.bad < fall {
		return Change{}, false
	}
	to, cut := Ejected, h.silent == fall
	switch {
	case a == NotReady:
		to = Draining
	case a == Silent && from == Draining && !cut:
		to = Draining // it is finishing its old connections; only enough silent answers in a row end that
	}
	if to == from {
		return Change{From: from, To: from, Cut: cut}, cut
	}
	return h.to(to, why, now, cut), true
}

func (h *Health) to(s State, why string, now time.Time, cut bool) Change {
	c := Change{From: h.State, To: s, Cut: cut}
	h.State, h.Why, h.Since = s, why, now
	return c
}
