package barrier

import (
	"context"
	"errors"
	"maps"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hactl/hactl/internal/base/latest"
	"github.com/hactl/hactl/internal/base/sleep"
)

const limit = 3 * time.Second

var round = Round{ID: "1", Nodes: []string{"a", "b", "c"}}

// board delays requests and their answers. A request is carried out even if its sender has stopped waiting.
type board struct {
	marks    latest.Value[map[string]Mark]
	delay    func() time.Duration
	underWay sync.WaitGroup
}

func (b *board) Post(ctx context.Context, node string, m Mark) error {
	b.underWay.Go(func() {
		time.Sleep(b.delay())
		b.marks.Update(func(marks *map[string]Mark) {
			next := map[string]Mark{}
			maps.Copy(next, *marks)
			if last := next[node]; last.Nonce != m.Nonce || last.Step < m.Step {
				next[node] = m
			}
			*marks = next
		})
	})
	sleep.For(ctx, b.delay())
	return nil
}

func (b *board) Await(ctx context.Context, done func(map[string]Mark) bool) map[string]Mark {
	time.Sleep(b.delay()) // as in a process that is stopped
	for {
		marks, changed := b.marks.Get()
		if done(marks) {
			return marks
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return marks
		}
	}
}

// pause is what a node has done.
type pause struct {
	Set
	from, to time.Time
}

// takePart goes through the round as a node does. work lasts as long as the node's next piece of work; false: the node dies.
func takePart(ctx context.Context, on Board, node string, work func() bool) (p pause, err error) {
	b, err := Join(ctx, on, round, node)
	if err != nil || !work() {
		return p, err
	}
	if b.CaughtUp(ctx, time.Minute); !work() {
		return p, nil
	}
	if b.Ready(ctx, 30*time.Second); !work() {
		return p, nil
	}
	p.from = time.Now()
	frozen, thaw := context.WithTimeout(ctx, limit)
	defer thaw()
	p.Set = b.Paused(frozen, limit/2, true)
	p.to = p.from.Add(min(time.Since(p.from), limit))
	return p, nil
}

// run lets each node take part so many times, and returns the pauses by their sets.
func run(t *testing.T, on *board, times int, work func(node string) bool) map[string][]pause {
	var nodes sync.WaitGroup
	var sets latest.Value[map[string][]pause]
	sets.Set(map[string][]pause{})
	for _, node := range round.Nodes {
		nodes.Go(func() {
			for range times {
				if !work(node) {
					continue
				}
				if p, _ := takePart(t.Context(), on, node, func() bool { return work(node) }); p.ID != "" {
					sets.Update(func(m *map[string][]pause) { (*m)[p.ID] = append((*m)[p.ID], p) })
				}
			}
		})
	}
	nodes.Wait()
	on.underWay.Wait()
	all, _ := sets.Get()
	return all
}

// Nodes are slow, die and repeat the round, and the board is slow or forgets all, as after a restore.
func TestASetIsOfOneInstant(t *testing.T) {
	shared := 0
	for seed := range uint64(2000) {
		synctest.Test(t, func(t *testing.T) {
			var mu sync.Mutex
			random := rand.New(rand.NewPCG(seed, 0))
			draw := func(n int) int { mu.Lock(); defer mu.Unlock(); return random.IntN(n) }
			delay := func() time.Duration {
				most := []int{10, 10, 10, 10, 10, 10, 10, 2000, 8000, 100_000}[draw(10)]
				return time.Duration(draw(most)) * time.Millisecond
			}
			on := &board{delay: delay}
			sets := run(t, on, 2, func(string) bool {
				if time.Sleep(delay()); draw(20) == 0 {
					on.marks.Set(nil)
				}
				return draw(20) > 0
			})
			for _, set := range sets {
				shared += len(set) - 1
				for _, p := range set {
					for _, q := range set {
						if p.to.Before(q.from) {
							t.Fatalf("seed %d: a node has thawed %v before another has frozen", seed, q.from.Sub(p.to))
						}
					}
				}
			}
		})
	}
	if shared < 100 {
		t.Errorf("only %d copies have shared a set", shared)
	}
}

func TestNodesThatAreOffOrSlowHoldNobodyUp(t *testing.T) {
	for name, c := range map[string]struct {
		step     int // before which c dies, or is slow
		slow     time.Duration
		together int
		longest  time.Duration // pause
	}{
		"all are there":         {1, 20 * time.Second, 3, 10 * time.Millisecond},
		"off":                   {1, 0, 2, 10 * time.Millisecond},
		"slow to catch up":      {2, 50 * time.Second, 3, 10 * time.Millisecond},
		"too slow to catch up":  {2, time.Hour, 2, 10 * time.Millisecond},
		"dies before it is set": {3, 0, 2, 10 * time.Millisecond},
		"dies before its pause": {4, 0, 2, limit / 2},
	} {
		synctest.Test(t, func(t *testing.T) {
			steps, largest := 0, []pause{}
			for _, set := range run(t, &board{delay: func() time.Duration { return time.Millisecond }}, 1, func(node string) bool {
				if node != "c" {
					return true
				}
				if steps++; steps != c.step {
					return true
				}
				time.Sleep(c.slow)
				return c.slow > 0
			}) {
				if len(set) > len(largest) {
					largest = set
				}
			}
			for _, p := range largest {
				if p.to.Sub(p.from) > c.longest || p.Whole != (c.together == 3) {
					t.Errorf("%s: paused for %v, whole %v", name, p.to.Sub(p.from), p.Whole)
				}
			}
			if len(largest) != c.together {
				t.Errorf("%s: %d nodes share a set, want %d", name, len(largest), c.together)
			}
		})
	}
}

// a and b become ready at different times, and so would give up on c at different times.
func TestTheOthersStayTogetherIfANodeDies(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		steps := map[string]*int{"a": new(int), "b": new(int), "c": new(int)}
		sets := run(t, &board{delay: func() time.Duration { return time.Millisecond }}, 1, func(node string) bool {
			*steps[node]++
			if node == "b" && *steps[node] == 3 {
				time.Sleep(10 * time.Second)
			}
			return node != "c" || *steps[node] < 3
		})
		if len(sets) != 1 {
			t.Errorf("%+v", sets)
		}
	})
}

func TestALateNodeWaitsForTheNextRound(t *testing.T) {
	for mark, want := range map[Mark]error{{Round: "1", Step: paused}: ErrOver, {Round: "1", Step: caughtUp}: nil, {Round: "0", Step: paused}: nil} {
		on := &board{delay: func() time.Duration { return 0 }}
		on.marks.Set(map[string]Mark{"b": mark})
		if _, err := Join(t.Context(), on, round, "a"); !errors.Is(err, want) {
			t.Errorf("beside %+v: %v, want %v", mark, err, want)
		}
		on.underWay.Wait()
	}
}
