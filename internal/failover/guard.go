package failover

import (
	"math"
	"slices"
	"time"
)

// A node sends a heartbeat to the masters when its lease is this old, and to its peers, too, if they do not renew it.
const (
	askMasters = time.Second
	askPeers   = 1500 * time.Millisecond
)

// Guard decides when a node stops its exclusive pods, and when they may start again. Times are those of the
// machine's monotonic clock. The zero Guard has promised nothing.
type Guard struct {
	// Promises are those that its Node may have, and whose lease has not lapsed. There are several while a write's
	// outcome is unknown.
	Promises []Promise     `json:"promises,omitempty"`
	Until    time.Duration `json:"until"`            // the end of the lease, if there are Promises
	Fenced   bool          `json:"fenced"`           // the pods must not run
	Resets   bool          `json:"resets,omitempty"` // nor must this kernel

	sent map[Witness]time.Duration // the last heartbeat for which each has vouched
}

// Advance fences the node if its lease has lapsed. No later answer undoes that, only a write to its Node.
func (g *Guard) Advance(now time.Duration) {
	if len(g.Promises) > 0 && now >= g.Until {
		g.Resets = g.Resets || slices.ContainsFunc(g.Promises, func(p Promise) bool { return p.Reset })
		g.Promises, g.Fenced = nil, true
	}
}

// Due returns the witnesses to which a heartbeat is due.
func (g *Guard) Due(now time.Duration) (due []Witness) {
	age := now - (g.Until - Lease)
	for _, p := range g.Promises {
		if age >= askMasters {
			due = append(due, p.Masters.Witnesses...)
		}
		if age >= askPeers {
			due = append(due, p.Peers.Witnesses...)
		}
	}
	return due
}

// Vouched records that w has answered a heartbeat.
func (g *Guard) Vouched(w Witness, sent, now time.Duration) {
	g.Advance(now)
	if g.sent == nil {
		g.sent = map[Witness]time.Duration{}
	}
	g.sent[w] = max(g.sent[w], sent)
	if len(g.Promises) > 0 {
		until := time.Duration(math.MaxInt64)
		for _, p := range g.Promises {
			until = min(until, g.leaseOf(p))
		}
		g.Until = max(g.Until, until)
	}
}

func (g *Guard) leaseOf(p Promise) time.Duration {
	return max(g.leaseFrom(p.Masters), g.leaseFrom(p.Peers))
}

func (g *Guard) leaseFrom(q Quorum) time.Duration {
	var times []time.Duration
	for _, w := range q.Witnesses {
		if sent, ok := g.sent[w]; ok {
			times = append(times, sent)
		}
	}
	slices.Sort(times)
	if len(times) < q.Need {
		return 0
	}
	return times[len(times)-q.Need] + Lease
}

// Propose binds the node by p, which it is about to write. It returns false if p would give it no lease.
func (g *Guard) Propose(p Promise, now time.Duration) bool {
	g.Advance(now)
	until := g.leaseOf(p)
	if until <= now {
		return false
	}
	if len(g.Promises) == 0 || until < g.Until {
		g.Until = until
	}
	g.Promises = append(slices.DeleteFunc(g.Promises, func(old Promise) bool { return old.String() == p.String() }), p)
	return true
}

// Confirm records that the last proposal was written, to a Node that the masters had not given up. If the lease has
// lapsed since the proposal, they may have done so meanwhile, and the node stays fenced.
func (g *Guard) Confirm(now time.Duration) {
	g.Advance(now)
	if len(g.Promises) > 0 {
		g.Promises, g.Fenced, g.Resets = g.Promises[len(g.Promises)-1:], false, false
	}
}

// Withdrawn records that the promise was removed from a Node that the masters had not given up.
func (g *Guard) Withdrawn() { g.Promises, g.Fenced, g.Resets = nil, false, false }

// Feeds reports whether the watchdog may be fed. stopped says that no exclusive pod has a process.
func (g *Guard) Feeds(stopped bool, now time.Duration) bool {
	g.Advance(now)
	fencingDone := stopped && !g.Resets
	return !g.Fenced || fencingDone
}
