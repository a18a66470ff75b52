package lease_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"github.com/hactl/hactl/internal/lease"
	"github.com/hactl/hactl/test/leasetest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// experiment is one run of the model.
type experiment struct {
	seed   uint64
	fence  bool // with a dead man's switch; only then are electors frozen
	mutant string
	early  bool // also a mutant: the lock is released before the work has stopped
	broken leasetest.Broken
}

func (x experiment) String() string {
	return fmt.Sprintf("seed=%d fence=%v mutant=%q early=%v broken=%q", x.seed, x.fence, x.mutant, x.early, x.broken)
}

const (
	chaos  = 60 * time.Second // of the bubble's time, with faults
	settle = 20 * time.Second // and then without
)

func windows(rng *rand.Rand, n int, longest time.Duration) []window {
	var ws []window
	for range n {
		from := time.Duration(rng.Int64N(int64(chaos - longest)))
		ws = append(ws, window{from, from + time.Duration(rng.Int64N(int64(longest)))})
	}
	return ws
}

// run runs one experiment and returns what the judge found, and what happened.
func (x experiment) run(t *testing.T) (faults []string, story string) {
	synctest.Test(t, func(t *testing.T) {
		rng := rand.New(rand.NewPCG(x.seed, 7))
		w := &world{start: time.Now(), mem: &leasetest.Memory{Broken: x.broken}, fence: x.fence, deaf: rng.IntN(4) == 0, loss: []int{2, 20, 20, 20}[rng.IntN(4)]}
		w.judge = &judge{w: w, now: map[string]int64{}}
		w.away = windows(rng, rng.IntN(3), 5*time.Second)
		w.cfg = lease.Config{MaxSkew: 0.02, TTL: lease.DefaultTTL, StopTime: lease.DefaultStopTime}
		alwaysQuick := x.seed/4%2 == 1
		if alwaysQuick { // short leases, however slow the store is
			w.cfg.QuickTTL = quick
		}
		suspends := x.fence && x.seed/8%2 == 1
		skewed := rng.IntN(3)
		ctx, cancel := context.WithCancel(t.Context())
		var wg sync.WaitGroup
		var parties []*party
		for i := range 3 {
			p := &party{w: w, name: fmt.Sprintf("m%d", i+1), rate: 1, rng: rand.New(rand.NewPCG(x.seed, uint64(i)))}
			p.offset = time.Duration(rng.Int64N(int64(time.Hour)))
			if i == skewed { // one clock is as fast as MaxSkew allows
				p.rate = 1 + w.cfg.MaxSkew
			}
			p.cut = windows(rng, rng.IntN(4), 10*time.Second)
			if x.fence {
				p.frozen = windows(rng, rng.IntN(4), 10*time.Second)
			}
			parties = append(parties, p)
			cfg := w.cfg
			cfg.Lock, cfg.Holder, cfg.Clock = link{p}, p.name, p
			if rng.IntN(4) == 0 { // during an upgrade, some do not have short leases yet
				cfg.QuickTTL = 0
			} else {
				cfg.Suspends = suspends
			}
			p.suspends = cfg.Suspends
			patient := x.seed/2%2 == 1 // not in each run, because it hides small overlaps
			if patient {
				cfg.Delay = p.leave
			}
			e, err := lease.New(cfg)
			if err != nil {
				t.Error(err)
				break
			}
			if mutate := lease.Mutants[x.mutant]; mutate != nil {
				mutate(e)
			}
			if alwaysQuick {
				e.QuickAfter(time.Duration(x.seed/16%3) * 500 * time.Millisecond)
			}
			if !patient {
				e.TakeAtOnce()
			}
			p.elector = e
			lead := p.lead
			if x.early {
				lead = early(lead)
			}
			wg.Go(func() { p.life(ctx, e, lead) })
		}
		if rng.IntN(2) == 0 {
			after := 5*time.Second + time.Duration(rng.Int64N(int64(chaos/2)))
			wg.Go(func() { w.deleteOnceSeen(ctx, after, parties) })
		}
		if rng.IntN(2) == 0 {
			own := rand.New(rand.NewPCG(x.seed, rng.Uint64())) // a rand.Rand belongs to one goroutine
			wg.Go(func() { w.restoreOnceKnown(ctx, own, parties) })
		}
		time.Sleep(chaos + settle)
		var working bool
		var terms int
		// The lock may be changing hands at this very moment.
		for range 40 {
			if faults, working, terms = w.judge.verdict(); working {
				break
			}
			time.Sleep(250 * time.Millisecond)
		}
		if !working {
			faults = append(faults, "nobody works after the faults have ended")
		}
		if terms == 0 {
			faults = append(faults, "there was no term at all")
		}
		story = w.judge.story()
		cancel()
		wg.Wait()
		synctest.Wait()
		time.Sleep(time.Minute) // late messages arrive
	})
	return faults, story
}

// deleteOnceSeen deletes the record. It waits until each party has seen a lease: a candidate
// that never saw one cannot know that the record was deleted, which is a documented limit
// (DESIGN.md).
func (w *world) deleteOnceSeen(ctx context.Context, after time.Duration, parties []*party) {
	time.Sleep(after)
	if w.await(ctx, parties, func(knows lease.Record) bool { return knows.Token != 0 }) {
		w.judge.event("the record is deleted")
		w.mem.Delete()
	}
}

// restoreOnceKnown restores the lock from a backup. If that changes the store's ID, it may
// happen at any time. Otherwise each party must know the latest renewal, and no short renewal
// that was sent before arrives afterwards: see internal/lease/FENCING.md.
func (w *world) restoreOnceKnown(ctx context.Context, rng *rand.Rand, parties []*party) {
	age, after := time.Duration(rng.Int64N(int64(chaos/3))), time.Duration(rng.Int64N(int64(chaos/3)))
	raise, another := rng.Int64N(2)*1000, rng.IntN(2) == 0
	time.Sleep(after)
	restore := w.mem.Backup()
	time.Sleep(age)
	if w.await(ctx, parties, func(knows lease.Record) bool {
		now, _ := w.mem.Read(context.Background())
		return knows.Rev != 0 && (another || now.Token != 0 && knows.Token == now.Token && knows.Beat == now.Beat)
	}) {
		backup, arrive := fmt.Sprint(age, " old"), func() {}
		if take, sent := w.anyTake(rng); sent && rng.IntN(2) == 0 {
			backup, restore, arrive = "as old as a take that then arrives", take.restore, take.arrive
		}
		w.judge.event(fmt.Sprintf("a backup %s is restored, raised by %d, as another store: %v", backup, raise, another))
		if raise == 0 {
			w.judge.tokensWentBack()
		}
		w.restoredAlike.Store(!another)
		restore(raise, another)
		arrive()
	}
}

// await waits until all parties know enough at the same time. It returns false if the period
// with faults ends first.
func (w *world) await(ctx context.Context, parties []*party, enough func(knows lease.Record) bool) bool {
	for ctx.Err() == nil && w.now() < chaos {
		if !slices.ContainsFunc(parties, func(p *party) bool { s, _ := p.elector.Status(); return !enough(s.Record) }) {
			return true
		}
		time.Sleep(10 * time.Millisecond)
	}
	return false
}

type lead = func(context.Context, *lease.Term) error

// early makes lead return when it is told to stop, before its work has stopped.
func early(work lead) lead {
	return func(ctx context.Context, term *lease.Term) error {
		done := make(chan error, 1)
		go func() { done <- work(ctx, term) }()
		select {
		case err := <-done:
			return err
		case <-ctx.Done():
			return nil
		}
	}
}

// life runs the elector again and again, as the supervisor of a real podmaster does. At times
// it stops it.
func (p *party) life(ctx context.Context, e *lease.Elector, lead lead) {
	for ctx.Err() == nil {
		run, stop := context.WithCancel(ctx)
		if p.coin() && p.w.now() < chaos {
			go func() {
				select {
				case <-time.After(time.Duration(p.intn(20_000)) * time.Millisecond):
					stop()
				case <-run.Done():
				}
			}()
		}
		err := e.Run(run, lead)
		stop()
		if errors.Is(err, lease.ErrStuck) && !p.w.fence {
			// A real podmaster would exit, and its work with it.
			p.w.judge.end(p, 0, "the process ended: stuck")
		}
		time.Sleep(time.Duration(p.intn(1000)) * time.Millisecond)
	}
}

// runs returns how many seeds to try: def, or HACTL_MODEL_RUNS.
func runs(t *testing.T, def int) int {
	t.Helper()
	text, ok := os.LookupEnv("HACTL_MODEL_RUNS")
	if !ok {
		return def
	}
	n, err := strconv.Atoi(text)
	if err != nil {
		t.Fatalf("HACTL_MODEL_RUNS: %v", err)
	}
	return n
}

func TestModelIsSafeAndMakesProgress(t *testing.T) {
	first := rand.Uint64N(1 << 40)
	for i := range runs(t, 150) {
		x := experiment{seed: first + uint64(i), fence: i%2 == 0}
		if faults, story := x.run(t); len(faults) > 0 {
			t.Fatalf("%v: %v\n%s", x, faults, story)
		}
	}
}

// The model must notice each broken rule within some seeds.
func TestModelCatchesMutants(t *testing.T) {
	for m := range lease.Mutants {
		t.Run(m, func(t *testing.T) { caught(t, experiment{mutant: m}) })
	}
	t.Run("the lock is released before the work has stopped", func(t *testing.T) { caught(t, experiment{early: true}) })
	for _, b := range []leasetest.Broken{leasetest.ReleaseAnybody, leasetest.TokenReused} {
		t.Run(string(b), func(t *testing.T) { caught(t, experiment{broken: b}) })
	}
}

func caught(t *testing.T, x experiment) {
	t.Helper()
	const most = 2000 // the rarest is noticed about once in 200 seeds
	for i := range most {
		x.seed, x.fence = uint64(i), i%2 == 0
		faults, _ := x.run(t)
		if len(faults) == 0 || !strings.Contains(faults[0], "began") {
			continue // a lock that nobody gets is not unsafe
		}
		t.Logf("caught by %v: %s", x, faults[0])
		// The control: the same faults without the mutant.
		if faults, story := (experiment{seed: x.seed, fence: x.fence}).run(t); len(faults) > 0 {
			t.Errorf("the control fails too: %v\n%s", faults, story)
		}
		return
	}
	t.Errorf("not caught by %d seeds", most)
}
