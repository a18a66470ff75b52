package pool

import "time"

// An API server serves before it knows anybody's rights, or its own resources. Until then it answers
// "Forbidden" or "NotFound", and clients believe it. So they wait until it has started. But a server may never
// finish, for example because of a webhook that only a client can delete. So each phase has a time limit.

// Phase is how far a server has come with its start.
type Phase int

// The phases, in their order.
const (
	Unknown    Phase = iota // the process has not answered yet
	Breaking                // the checks end with an error other than a refusal: it has just died, or only the checks do not work
	Forbidding              // it answers 403: it has not read the RBAC rules, or it never admits the checks
	Loading                 // it fills its caches
	Finishing               // it runs its post-start hooks
	Started                 // whether or not it is ready
)

const (
	// shortStart is a third of the time after which a server exits that cannot finish its hooks.
	shortStart = 10 * time.Second
	// longStart is for a server that certainly starts, and may have a large cluster to read, or wait for etcd.
	longStart = time.Minute
)

// Startup follows the start of a backend's process. The zero value is for a backend without any probe yet.
type Startup struct {
	phase     Phase
	since     time.Time // when phase began; zero: the process may not even listen
	witnessed bool      // nobody listened before this process
	failed    bool      // an earlier process has answered, and ended without having started
}

// Observe handles the answer to a probe, and the phase that the answer shows.
func (s *Startup) Observe(a Answer, p Phase, now time.Time) {
	switch {
	case a == Gone && p != Breaking:
		unfinished := s.phase > Breaking && s.phase < Started
		*s = Startup{witnessed: true, failed: s.failed || unfinished}
	case a == OK, p == Started:
		*s = Startup{phase: Started}
	case s.phase == Started && p == Unknown: // it is slow, or cut off
	case s.phase == Started, p > s.phase, s.since.IsZero():
		s.phase, s.since = p, now
	}
}

// Holds reports whether clients must wait instead of reaching the backend.
func (s Startup) Holds(now time.Time) bool {
	if s.phase == Started {
		return false
	}
	return s.since.IsZero() || now.Sub(s.since) < s.limit()
}

func (s Startup) limit() time.Duration {
	switch {
	case s.failed, s.phase == Finishing:
		return shortStart
	case s.witnessed, s.phase == Loading:
		return longStart
	}
	return shortStart
}
