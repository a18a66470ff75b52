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

// slot is a tunnel in a pool.
type slot struct {
	node  string
	local bool // the node is the master's own machine
	link  *link

	streams int // dials and connections
	failed  time.Time
}

func (s *slot) suspect(now time.Time) bool { return now.Sub(s.failed) < suspectFor }

// pool decides which tunnels a master keeps, and in which order it tries them. It does no I/O.
type pool struct {
	slots   []*slot              // the last winner first
	waiting map[string]time.Time // nodes that were turned away, and when each is overdue
	swept   time.Time            // when the overdue were last forgotten
}

// admit adds s, or returns how long its node is to wait. The caller closes the tunnel that had to go.
func (p *pool) admit(s *slot, now time.Time) (wait time.Duration, gone *slot) {
	delete(p.waiting, s.node)
	i := slices.IndexFunc(p.slots, func(o *slot) bool { return o.node == s.node })
	if i < 0 && !s.local && len(p.slots) >= maxTunnels {
		i = slices.IndexFunc(p.slots, func(o *slot) bool { return o.suspect(now) && o.streams == 0 && !o.local })
		if i < 0 {
			return p.turnAway(s.node, now), nil
		}
	}
	if i >= 0 {
		gone = p.slots[i]
		p.remove(gone)
	}
	p.slots = append(p.slots, s)
	return 0, gone
}

func (p *pool) turnAway(node string, now time.Time) time.Duration {
	if p.waiting == nil {
		p.waiting = map[string]time.Time{}
	}
	if now.Sub(p.swept) > time.Second { // thousands may come in one
		p.swept = now
		maps.DeleteFunc(p.waiting, func(_ string, overdue time.Time) bool { return now.After(overdue) })
	}
	wait := min(minWait+time.Duration(len(p.waiting))*askGap, maxWait)
	p.waiting[node] = now.Add(wait + minWait)
	return wait
}

// remove reports whether s was in the pool.
func (p *pool) remove(s *slot) bool {
	i := slices.Index(p.slots, s)
	if i >= 0 {
		p.slots = slices.Delete(p.slots, i, i+1)
	}
	return i >= 0
}

// pick returns the tunnel for a dial's next attempt, and counts it in tried; nil if there is none. It
// takes turns among all of them, and begins with the master's own machine, then the last winner.
func (p *pool) pick(tried map[*slot]int, now time.Time) *slot {
	if len(p.slots) == 0 {
		return nil
	}
	rank := func(s *slot) int {
		switch {
		case s.suspect(now):
			return 3*tried[s] + 2
		case !s.local:
			return 3*tried[s] + 1
		}
		return 3 * tried[s]
	}
	s := slices.MinFunc(p.slots, func(a, b *slot) int { return rank(a) - rank(b) })
	tried[s]++
	return s
}

// won records that a dial through s has succeeded.
func (p *pool) won(s *slot) {
	s.failed = time.Time{}
	if p.remove(s) {
		p.slots = slices.Insert(p.slots, 0, s)
	}
}
