package pool

import "time"

// Overload says whether the backends as a whole are overloaded. Then a backend that seems to hang is
// probably only slow, and its clients would overload the next one. The zero value is calm.
type Overload struct {
	first, last time.Time // signs, without a gap of overloadTTL between them
	certain     bool
}

const (
	// overloadAfter is how long the signs must go on. It is longer than the pause that all backends
	// have when etcd's leader is lost, which is just when one of them really hangs.
	overloadAfter = 3 * time.Second
	// overloadTTL is how long after the last sign the backends count as overloaded.
	overloadTTL = 5 * time.Second
)

// NoteSymptom records something that overload would explain.
func (s *Overload) NoteSymptom(now time.Time) {
	if now.Sub(s.last) >= overloadTTL {
		*s = Overload{first: now}
	}
	s.last = now
	s.certain = s.certain || now.Sub(s.first) >= overloadAfter
}

// Assume makes the backends count as overloaded at once.
func (s *Overload) Assume(now time.Time) { s.last, s.certain = now, true }

// Overloaded reports whether the backends count as overloaded.
func (s Overload) Overloaded(now time.Time) bool { return s.certain && now.Sub(s.last) < overloadTTL }
