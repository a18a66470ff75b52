package history

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/anishathalye/porcupine"
)

// searchTimeout is how long porcupine may look for an order.
const searchTimeout = time.Minute

// Report has the numbers of a history.
type Report struct {
	Acknowledged int // acknowledged writes
	Reads        int
	// Lost is how many acknowledged writes a restore or recovery has undone.
	Lost int
}

// Check returns an error that shows the first contradiction, if there is no consistent order.
func (h *History) Check() (Report, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	r := Report{Acknowledged: h.answered, Reads: len(h.reads)}
	steps, err := h.steps()
	if err != nil {
		return r, err
	}
	var ops []porcupine.Operation
	for i, s := range steps {
		ops = append(ops, porcupine.Operation{ClientId: i, Input: s, Call: int64(s.begin), Return: int64(s.end)})
	}
	m := porcupine.Model{
		Init:  func() any { return state{} },
		Step:  func(at, s, _ any) (bool, any) { return at.(state).step(s.(step)) },
		Equal: func(a, b any) bool { return a.(state).equal(b.(state)) },
	}
	switch porcupine.CheckOperationsTimeout(m, ops, searchTimeout) {
	case porcupine.Ok:
		r.Lost = h.lost(steps)
		return r, nil
	case porcupine.Unknown:
		return r, fmt.Errorf("no order of %d calls was found within %v, but there may be one", len(steps), searchTimeout)
	default:
		_, info := porcupine.CheckOperationsVerbose(m, ops, searchTimeout)
		return r, fmt.Errorf("no order of %d calls is consistent: %s", len(steps), contradiction(steps, info))
	}
}

// lost counts the acknowledged writes that the last read did not return.
func (h *History) lost(steps []step) (n int) {
	var final step
	for _, s := range steps {
		if s.kind == reads && s.end > final.end {
			final = s
		}
	}
	for _, w := range h.writes {
		if _, found := slices.BinarySearch(final.seen, w.revision); w.revision != 0 && w.end < final.begin && !found {
			n++
		}
	}
	return n
}

type kind int

const (
	writes kind = iota
	reads
	continues // the cluster, after a restore or recovery
)

// step is a call in the form that the model needs.
type step struct {
	kind
	span
	revision int64   // the write's; or the store's when it was read, or when the cluster continued
	seen     []int64 // the revisions of all writes in the store, sorted
	kept     int64   // see interruption
	after    int64   // the revision of the change before this one; not for reads
}

func (s step) String() string {
	what := map[kind]string{writes: "write at", reads: "read at", continues: "continues at"}[s.kind]
	text := fmt.Sprintf("%v–%v %s %d", s.begin.Round(time.Millisecond), s.end.Round(time.Millisecond), what, s.revision)
	if s.kind == writes {
		return text
	}
	return fmt.Sprintf("%s: with %d writes, the last at %d", text, len(s.seen), last(s.seen))
}

func last(revisions []int64) int64 {
	if len(revisions) == 0 {
		return 0
	}
	return revisions[len(revisions)-1]
}

// steps converts the recorded calls. A write without an answer took effect before the first read that
// returned it; if no read did, it is left out. The first read after a restore or recovery shows which of
// the earlier writes the backup contained, or the recovery kept.
func (h *History) steps() ([]step, error) {
	seenBy := map[string]read{} // the first read that returned the name
	byEnd := slices.SortedFunc(slices.Values(h.reads), func(a, b read) int { return cmp.Compare(a.end, b.end) })
	var steps []step
	for _, r := range byEnd {
		for name := range r.Written {
			if _, before := seenBy[name]; !before {
				seenBy[name] = r
			}
		}
		steps = append(steps, step{kind: reads, span: r.span, revision: r.Revision, seen: slices.Sorted(maps.Values(r.Written))})
	}
	sent := map[string]bool{}
	for _, w := range h.writes {
		sent[w.name] = true
		r, seen := seenBy[w.name]
		switch at := r.Written[w.name]; {
		case w.revision == 0 && !seen:
			continue
		case w.revision == 0:
			w.revision, w.end = at, r.end
		case seen && at != w.revision:
			return nil, fmt.Errorf("%s was written at revision %d, and read as of %d", w.name, w.revision, at)
		}
		steps = append(steps, step{kind: writes, span: w.span, revision: w.revision})
	}
	for name := range seenBy {
		if !sent[name] {
			return nil, fmt.Errorf("%s was read, but nobody has written it", name)
		}
	}
	for _, b := range h.interruptions {
		first := slices.IndexFunc(byEnd, func(r read) bool { return r.Revision >= b.raised })
		if first < 0 {
			return nil, errors.New("nobody has read since the cluster continued")
		}
		var restored []int64
		for _, at := range slices.Sorted(maps.Values(byEnd[first].Written)) {
			if at < b.raised {
				restored = append(restored, at)
			}
		}
		steps = append(steps, step{kind: continues, span: b.span, revision: b.raised, seen: restored, kept: b.kept})
		if b.saved != nil {
			steps = append(steps, step{kind: reads, span: *b.saved, revision: last(restored), seen: restored})
		}
	}
	chain(steps)
	return steps, nil
}

// chain tells each change which one it follows. Revisions only grow, so there is no choice. Otherwise the
// search would try each subset of the writes that are open at the same time, and never end if many
// had no answer.
func chain(steps []step) {
	var changes []*step
	for i := range steps {
		if steps[i].kind != reads {
			changes = append(changes, &steps[i])
		}
	}
	slices.SortFunc(changes, func(a, b *step) int { return cmp.Compare(a.revision, b.revision) })
	for i := 1; i < len(changes); i++ {
		changes[i].after = changes[i-1].revision
	}
}

// state is the state of the store in the model.
type state struct {
	written []int64 // the revisions of all writes in it, sorted; never changed in place
	newest  int64   // the newest revision, even if a restore has undone its write
}

func (s state) equal(o state) bool {
	return s.newest == o.newest && slices.Equal(s.written, o.written)
}

// step executes a call, and reports whether its answer is possible in this state.
func (s state) step(do step) (bool, state) {
	next := do.after == s.newest && do.revision > s.newest
	switch do.kind {
	case writes:
		return next, state{append(slices.Clip(s.written), do.revision), do.revision}
	case reads:
		return do.revision >= last(s.written) && slices.Equal(do.seen, s.written), s
	default:
		n := len(do.seen)
		isPrefix := n <= len(s.written) && slices.Equal(do.seen, s.written[:n])
		lostWrite := n < len(s.written) && s.written[n] <= do.kept
		kept := isPrefix && !lostWrite
		return next && kept, state{do.seen, do.revision}
	}
}

// contradiction shows the end of the longest consistent order, and the first calls that did not fit
// into it.
func contradiction(steps []step, info porcupine.LinearizationInfo) string {
	var longest []int
	for _, orders := range info.PartialLinearizations() {
		for _, order := range orders {
			if len(order) > len(longest) {
				longest = order
			}
		}
	}
	in := map[int]bool{}
	var text strings.Builder
	for i, id := range longest {
		in[id] = true
		if i >= len(longest)-5 {
			fmt.Fprintf(&text, "\n  … %s", steps[id])
		}
	}
	var rest []step
	for id, s := range steps {
		if !in[id] {
			rest = append(rest, s)
		}
	}
	slices.SortFunc(rest, func(a, b step) int { return cmp.Compare(a.end, b.end) })
	for _, s := range rest[:min(8, len(rest))] {
		fmt.Fprintf(&text, "\n  ? %s", s)
	}
	return text.String()
}
