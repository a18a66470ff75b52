package barrier

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"time"
)

const (
	// arriveWithin is how long after the first node the others may join. Each asks the masters every ten seconds.
	arriveWithin = 25 * time.Second
	postWithin   = 5 * time.Second
)

// ErrOver is returned when the other nodes have gone on without this one.
var ErrOver = errors.New("the round is over")

// Round asks some nodes for one set of copies.
type Round struct {
	ID     string   `json:"id"`
	Number int64    `json:"number"` // of its period
	Nodes  []string `json:"nodes"`  // sorted
}

// step is how far a node has come.
type step int

const (
	absent step = iota
	joined
	caughtUp
	ready
	paused
	left // without a pause
)

// Mark is a node's entry on the board.
type Mark struct {
	Round string `json:"round"`
	Nonce string `json:"nonce"`
	Step  step   `json:"step"`
	Whole bool   `json:"whole,omitempty"` // its pause covers all its volumes of the namespace
}

// Board has the last Mark of each node.
type Board interface {
	Post(ctx context.Context, node string, m Mark) error
	// Await returns the marks when done accepts them, or the last ones that it has seen when ctx ends.
	Await(ctx context.Context, done func(map[string]Mark) bool) map[string]Mark
}

// Set names the copies of one instant.
type Set struct {
	ID    string
	Whole bool // it was meant to have each volume of the namespace
}

// Barrier is one node's part in one round.
type Barrier struct {
	board   Board
	round   Round
	node    string
	own     Mark
	joined  time.Time
	awaited []string // the other nodes that still take part
}

// Alone returns the barrier of a node that has no other node to wait for. Only if it is the namespace's only node, its sets are whole.
func Alone(only bool) *Barrier {
	b := &Barrier{own: Mark{Nonce: rand.Text()}}
	if only {
		b.round.Nodes = []string{b.node}
	}
	return b
}

// Join enters a round. It returns ErrOver if that is too late.
func Join(ctx context.Context, board Board, round Round, node string) (*Barrier, error) {
	b := &Barrier{board: board, round: round, node: node, own: Mark{Round: round.ID, Nonce: rand.Text()}, joined: time.Now()}
	b.awaited = slices.DeleteFunc(slices.Clone(round.Nodes), func(other string) bool { return other == node })
	ctx, cancel := context.WithTimeout(ctx, postWithin)
	defer cancel()
	marks := board.Await(ctx, func(map[string]Mark) bool { return true })
	for _, other := range round.Nodes {
		if at := b.stepOf(marks[other]); at == ready || at == paused {
			return nil, ErrOver
		}
	}
	return b, b.post(ctx, joined)
}

// Shared reports whether other nodes take part.
func (b *Barrier) Shared() bool { return len(b.awaited) > 0 }

// CaughtUp waits until the others have done most of their copying, at most until patience has passed since Join.
func (b *Barrier) CaughtUp(ctx context.Context, patience time.Duration) {
	_ = b.post(ctx, caughtUp) // the others then go on without this node
	b.await(ctx, joined, b.joined.Add(arriveWithin))
	b.await(ctx, caughtUp, b.joined.Add(patience))
}

// Ready waits until the others can pause at once, at most for patience.
func (b *Barrier) Ready(ctx context.Context, patience time.Duration) {
	_ = b.post(ctx, ready)
	b.await(ctx, ready, time.Now().Add(patience))
}

// Paused waits until the others have paused too, at most for patience. The caller's pods must stay paused until it
// returns, and ctx must end before they are thawed by anybody else.
func (b *Barrier) Paused(ctx context.Context, patience time.Duration, whole bool) Set {
	b.own.Whole = whole
	deadline := time.Now().Add(patience)
	posting, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	_ = b.post(posting, paused)
	marks := b.await(ctx, paused, deadline)
	if hasEnded(ctx) { // the marks may be from after the pause
		b.awaited = nil
	}
	nonces := []string{b.own.Nonce}
	for _, other := range b.awaited {
		nonces, whole = append(nonces, marks[other].Nonce), whole && marks[other].Whole
	}
	slices.Sort(nonces)
	sum := sha256.Sum256(fmt.Append(nil, nonces))
	return Set{ID: fmt.Sprintf("%x", sum[:6]), Whole: whole && len(nonces) == len(b.round.Nodes)}
}

// hasEnded also asks the clock, because a process that was stopped notices its deadline late.
func hasEnded(ctx context.Context) bool {
	if deadline, set := ctx.Deadline(); set && !time.Now().Before(deadline) {
		return true
	}
	return ctx.Err() != nil
}

// Leave tells the others not to wait, unless this node has paused.
func (b *Barrier) Leave(ctx context.Context) {
	if b.own.Step != paused {
		_ = b.post(context.WithoutCancel(ctx), left)
	}
}

func (b *Barrier) post(ctx context.Context, s step) error {
	b.own.Step = s
	if b.board == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, postWithin)
	defer cancel()
	return b.board.Post(ctx, b.node, b.own)
}

func (b *Barrier) stepOf(m Mark) step {
	if m.Round != b.round.ID {
		return absent
	}
	return m.Step
}

// await waits until the others have reached a step. Those that have left, or are behind at the deadline, no longer take part.
func (b *Barrier) await(ctx context.Context, s step, deadline time.Time) map[string]Mark {
	if !b.Shared() {
		return nil
	}
	if s != paused { // even after the deadline, one look at the board
		deadline = slices.MaxFunc([]time.Time{deadline, time.Now().Add(postWithin)}, time.Time.Compare)
	}
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	marks := b.board.Await(ctx, func(marks map[string]Mark) bool {
		if s == ready && slices.ContainsFunc(b.awaited, func(other string) bool { return b.stepOf(marks[other]) == paused }) {
			return true // that node has stopped waiting, and its pods are frozen
		}
		return !slices.ContainsFunc(b.awaited, func(other string) bool { return b.stepOf(marks[other]) < s })
	})
	b.awaited = slices.DeleteFunc(b.awaited, func(other string) bool {
		at := b.stepOf(marks[other])
		return at < s || at == left
	})
	return marks
}
