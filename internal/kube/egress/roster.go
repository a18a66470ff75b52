package egress

import (
	"maps"
	"slices"
	"time"
)

const (
	// maxTunnels is how many tunnels a master keeps, besides that of its own machine.
	maxTunnels = 8
	// Nodes that are turned away ask again one every askGap, however many they are, but none of them
	// sooner than minWait or later than maxWait. So a replacement is always near, at a constant cost.
	askGap  = 200 * time.Millisecond
	minWait = 3 * time.Second
	maxWait = 30 * time.Minute
	// suspectFor is how long a tunnel is tried last after a dial through it has failed or lost.
	suspectFor = time.Minute
)

// seat is a tunnel in a roster.
type seat struct {
	node  string
	local bool // the node is the master's own machine
	link  *link

	streams int // dials and connections
	failed  time.Time
}

func (s *seat) suspect(now time.Time) bool { return now.Sub(s.failed) < suspectFor }

// roster decides which tunnels a master keeps, and in which order it tries them. It does no I/O.
type roster struct {
	seats   []*seat              // the last winner first
	waiting map[string]time.Time // nodes that were turned away, and when each is overdue
	swept   time.Time            // when the overdue were last forgotten
}

// admit seats s, or returns how long its node is to wait. The caller closes the tunnel that had to go.
func (r *roster) admit(s *seat, now time.Time) (wait time.Duration, gone *seat) {
	delete(r.waiting, s.node)
	i := slices.IndexFunc(r.seats, func(o *seat) bool { return o.node == s.node })
	if i < 0 && !s.local && len(r.seats) >= maxTunnels {
		i = slices.IndexFunc(r.seats, func(o *seat) bool { return o.suspect(now) && o.streams == 0 && !o.local })
		if i < 0 {
			return r.turnAway(s.node, now), nil
		}
	}
	if i >= 0 {
		gone = r.seats[i]
		r.remove(gone)
	}
	r.seats = append(r.seats, s)
	return 0, gone
}

func (r *roster) turnAway(node string, now time.Time) time.Duration {
	if r.waiting == nil {
		r.waiting = map[string]time.Time{}
	}
	if now.Sub(r.swept) > time.Second { // thousands may come in one
		r.swept = now
		maps.DeleteFunc(r.waiting, func(_ string, overdue time.Time) bool { return now.After(overdue) })
	}
	wait := min(minWait+time.Duration(len(r.waiting))*askGap, maxWait)
	r.waiting[node] = now.Add(wait + minWait)
	return wait
}

// remove reports whether s was seated.
func (r *roster) remove(s *seat) bool {
	i := slices.Index(r.seats, s)
	if i >= 0 {
		r.seats = slices.Delete(r.seats, i, i+1)
	}
	return i >= 0
}

// pick returns the tunnel for a dial's next attempt, and counts it in tried; nil if there is none. It
// takes turns among all of them, and begins with the master's own machine, then the last winner.
func (r *roster) pick(tried map[*seat]int, now time.Time) *seat {
	if len(r.seats) == 0 {
		return nil
	}
	rank := func(s *seat) int {
		switch {
		case s.suspect(now):
			return 3*tried[s] + 2
		case !s.local:
			return 3*tried[s] + 1
		}
		return 3 * tried[s]
	}
	s := slices.MinFunc(r.seats, func(a, b *seat) int { return rank(a) - rank(b) })
	tried[s]++
	return s
}

// won records that a dial through s has succeeded.
func (r *roster) won(s *seat) {
	s.failed = time.Time{}
	if r.remove(s) {
		r.seats = slices.Insert(r.seats, 0, s)
	}
}
