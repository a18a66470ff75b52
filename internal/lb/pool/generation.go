package pool

import (
	"cmp"
	"time"
)

// A balancer cannot tell a cluster that was lost, and recovered elsewhere, from one that is only
// cut off from it. So it waits before it follows a recovery.
const (
	lostAfter = 10 * time.Second // without a ready backend of its own generation
	// foundAfter is how long the other generation must have been ready: when a cut heals, either one may
	// answer first.
	foundAfter = 3 * time.Second
)

// Sighting is what a backend showed when it last answered.
type Sighting struct {
	Generation string    // of its cluster; "" is one, too
	ReadySince time.Time // zero: it is not ready
}

// GenerationChoice decides which generation of a cluster a balancer serves, if nobody tells it.
type GenerationChoice struct {
	Generation string
	Chosen     bool // Generation is final until it has no backends; false: it is that of most

	served time.Time // when one of its backends was last ready
	split  bool      // another generation was ready at the same time, so silence does not mean a recovery
}

// Observe updates a. seen has the backends that have ever answered; complete says that each of the
// others has been tried.
func (a *GenerationChoice) Observe(seen []Sighting, complete bool, now time.Time) {
	var own, ownReady int
	var others []Sighting // that are ready
	for _, s := range seen {
		switch ready := !s.ReadySince.IsZero(); {
		case s.Generation == a.Generation && ready:
			own, ownReady = own+1, ownReady+1
		case s.Generation == a.Generation:
			own++
		case ready:
			others = append(others, s)
		}
	}
	if ownReady > 0 || a.served.IsZero() {
		a.served = now
	}
	if ownReady > 0 && len(others) > 0 {
		a.split = true
	}
	a.split = a.split && own < len(seen)
	best, n, since := strongest(others)
	switch {
	case !a.Chosen && n <= ownReady:
		a.Chosen = complete && ownReady > 0
	case !a.Chosen:
		*a = GenerationChoice{Generation: best, Chosen: complete, served: now}
	case n == 0:
	case own == 0, !a.split && now.Sub(a.served) >= lostAfter && now.Sub(since) >= foundAfter:
		*a = GenerationChoice{Generation: best, Chosen: true, served: now}
	}
}

// strongest returns the generation with the most backends in ready, their number, and since when
// one of them has been ready.
func strongest(ready []Sighting) (generation string, n int, since time.Time) {
	count := map[string]int{}
	for _, s := range ready {
		count[s.Generation]++
	}
	for _, s := range ready {
		if cmp.Or(cmp.Compare(count[s.Generation], n), since.Compare(s.ReadySince)) > 0 {
			generation, n, since = s.Generation, count[s.Generation], s.ReadySince
		}
	}
	return generation, n, since
}
