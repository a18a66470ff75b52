package pool

import (
	"cmp"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
)

// Algorithm is a way to choose one of the ready backends.
type Algorithm string

// The algorithms.
const (
	LeastConn  Algorithm = "least-conn"  // the fewest connections for its weight
	RoundRobin Algorithm = "round-robin" // in turn, by weight
	Random2    Algorithm = "random2"     // the better of two random ones
	LocalFirst Algorithm = "local-first" // least-conn in the own zone, or in all if it has no ready backend
)

// ParseAlgorithm returns the algorithm with that name; "" is least-conn.
func ParseAlgorithm(s string) (Algorithm, error) {
	switch a := Algorithm(s); a {
	case "":
		return LeastConn, nil
	case LeastConn, RoundRobin, Random2, LocalFirst:
		return a, nil
	}
	return "", fmt.Errorf("algorithm %q: want least-conn, round-robin, random2 or local-first", s)
}

// Handle identifies a backend, and knows its current number of connections.
type Handle interface {
	comparable
	Active() int64
}

// Entry is a backend with everything that matters for the choice.
type Entry[T Handle] struct {
	Handle T
	Weight float64 // > 0; its share of the connections, reduced during a slow start
	Ready  bool
	Local  bool // in the own zone
	Off    bool // drained by an operator: not used even if no backend is ready
	New    bool // may still be starting: used last if no backend is ready

	// turn is its state in the smooth weighted round robin that decides between equals. Pool.Set sets it,
	// and keeps it while the backend is in the pool.
	turn *atomic.Int64
}

// turnScale converts weights to integers, including the small ones of a slow start.
const turnScale = 1024

func (e *Entry[T]) share() int64 { return max(1, int64(e.Weight*turnScale)) }

// Pool has the backends. Set may be called while Pick runs.
type Pool[T Handle] struct {
	algorithm Algorithm
	next      atomic.Uint64
	now       atomic.Pointer[snapshot[T]]

	mu    sync.Mutex // held by Set
	turns map[T]*atomic.Int64
}

type snapshot[T Handle] struct {
	ready, local, rest, fresh []Entry[T]
	turns                     []T // the order for round-robin, by weight
}

// New returns an empty pool.
func New[T Handle](a Algorithm) *Pool[T] {
	p := &Pool[T]{algorithm: a}
	p.now.Store(&snapshot[T]{})
	return p
}

// Set replaces the backends.
func (p *Pool[T]) Set(entries []Entry[T]) {
	p.mu.Lock()
	defer p.mu.Unlock()
	s, before := &snapshot[T]{}, p.turns
	p.turns = make(map[T]*atomic.Int64, len(entries))
	for _, e := range entries {
		e.turn = cmp.Or(before[e.Handle], new(atomic.Int64))
		p.turns[e.Handle] = e.turn
		switch {
		case e.Off:
		case e.Ready:
			s.ready = append(s.ready, e)
			if e.Local {
				s.local = append(s.local, e)
			}
		case e.New:
			s.fresh = append(s.fresh, e)
		default:
			s.rest = append(s.rest, e)
		}
	}
	if p.algorithm == RoundRobin {
		s.turns = turns(s.ready)
	}
	p.now.Store(s)
}

// Pick returns the backend for a new connection, never one of tried. If no ready one is left,
// it returns any that no operator has drained, because a probe may be wrong, and an attempt
// costs little. random is a random number. ok is false if no backend is left.
func (p *Pool[T]) Pick(tried []T, random uint64) (t T, ok bool) {
	s := p.now.Load()
	switch p.algorithm {
	case RoundRobin:
		t, ok = p.pickRoundRobin(s, tried)
	case Random2:
		t, ok = betterOfTwo(s.ready, tried, random)
	case LocalFirst:
		t, ok = least(s.local, tried, random)
	}
	for _, es := range [][]Entry[T]{s.ready, s.rest, s.fresh} {
		if !ok {
			t, ok = least(es, tried, random)
		}
	}
	return t, ok
}

// Alternative is like Pick, for a connection whose backend is slow. It returns only a ready
// backend, because others are not worth giving the slow one up, unless none is ready at all.
// Even then it returns a new one only if there are no others.
func (p *Pool[T]) Alternative(tried []T, random uint64) (t T, ok bool) {
	s := p.now.Load()
	for _, es := range [][]Entry[T]{s.ready, s.rest, s.fresh} {
		if len(es) > 0 {
			return least(es, tried, random)
		}
	}
	return t, false
}

// least returns the entry with the fewest connections for its weight. Between equals it uses
// smooth weighted round robin or, if they have the same weight, random.
func least[T Handle](es []Entry[T], tried []T, random uint64) (best T, ok bool) {
	if len(es) == 0 {
		return best, false
	}
	var (
		cost, weight float64
		uneven       bool // the best entries have different weights
		start        = int(random % uint64(len(es)))
	)
	for i := range es {
		e := &es[(start+i)%len(es)]
		if len(tried) > 0 && slices.Contains(tried, e.Handle) {
			continue
		}
		switch c := e.cost(); {
		case !ok || c < cost:
			best, cost, weight, uneven, ok = e.Handle, c, e.Weight, false, true
		case c == cost:
			uneven = uneven || e.Weight != weight
		}
	}
	if uneven {
		if t, found := pickSmoothWeighted(es, tried, start, cost); found {
			return t, true
		}
	}
	return best, ok
}

func (e *Entry[T]) cost() float64 { return float64(e.Handle.Active()) / e.Weight }

// pickSmoothWeighted makes a step of smooth weighted round robin between the entries that cost at
// most cost, like nginx's least_conn. If several threads do so at the same time, they may
// choose the same entry, but the sums stay right, because everything added is subtracted again.
func pickSmoothWeighted[T Handle](es []Entry[T], tried []T, start int, cost float64) (t T, ok bool) {
	var (
		best       *atomic.Int64
		top, total int64
	)
	for i := range es {
		e := &es[(start+i)%len(es)]
		if failed := len(tried) > 0 && slices.Contains(tried, e.Handle); failed || e.cost() > cost {
			continue
		}
		share := e.share()
		total += share
		if now := e.turn.Add(share); best == nil || now > top {
			best, top, t = e.turn, now, e.Handle
		}
	}
	if best == nil { // all of them have got connections in the meantime
		return t, false
	}
	best.Add(-total)
	return t, true
}

func betterOfTwo[T Handle](es []Entry[T], tried []T, random uint64) (best T, ok bool) {
	n := uint64(len(es))
	if n < 2 {
		return best, false
	}
	i := random % n
	j := (i + 1 + random/n%(n-1)) % n
	return least([]Entry[T]{es[i], es[j]}, tried, 0)
}

func (p *Pool[T]) pickRoundRobin(s *snapshot[T], tried []T) (t T, ok bool) {
	n := uint64(len(s.turns))
	if n == 0 {
		return t, false
	}
	at := p.next.Add(1)
	for i := range n {
		if t := s.turns[(at+i)%n]; !slices.Contains(tried, t) {
			return t, true
		}
	}
	return t, false
}

// turns returns an order in which each entry appears as often as its weight demands, spread
// evenly (smooth weighted round robin). Weights are rounded to a tenth of the largest.
func turns[T Handle](es []Entry[T]) []T {
	var largest float64
	for _, e := range es {
		largest = max(largest, e.Weight)
	}
	var (
		weight  = make([]int, len(es))
		current = make([]int, len(es))
		total   int
		order   []T
	)
	for i, e := range es {
		weight[i] = max(1, int(e.Weight/largest*10+0.5))
		total += weight[i]
	}
	for range total {
		best := 0
		for i := range es {
			current[i] += weight[i]
			if current[i] > current[best] {
				best = i
			}
		}
		current[best] -= total
		order = append(order, es[best].Handle)
	}
	return order
}
