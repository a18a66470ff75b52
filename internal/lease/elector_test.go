package lease_test

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hactl/hactl/internal/lease"
	"github.com/hactl/hactl/test/leasetest"
	"github.com/hactl/hactl/test/must"
)

// bubbleClock is a Clock that reads the bubble's time.
type bubbleClock struct{ start time.Time }

func (c bubbleClock) Now() time.Duration { return time.Since(c.start) }

func (c bubbleClock) At(t time.Duration) (<-chan struct{}, func()) {
	fired := make(chan struct{})
	timer := time.AfterFunc(t-c.Now(), func() { close(fired) })
	return fired, func() { timer.Stop() }
}

// arena has electors that compete for one lock, and a diary of when their leads begin and end.
type arena struct {
	t     *testing.T
	mem   leasetest.Memory
	clock bubbleClock
	mu    sync.Mutex
	diary []string
	wg    sync.WaitGroup
	ctx   context.Context
}

func inBubble(t *testing.T, f func(b *arena)) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		b := &arena{t: t, clock: bubbleClock{time.Now()}, ctx: ctx}
		f(b)
		cancel()
		b.wg.Wait()
	})
}

func (b *arena) write(line string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.diary = append(b.diary, line)
}

// read returns the diary.
func (b *arena) read() []string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Clone(b.diary)
}

func (b *arena) wantDiary(want ...string) {
	b.t.Helper()
	if diary := b.read(); !slices.Equal(diary, want) {
		b.t.Errorf("diary %q, want %q", diary, want)
	}
}

// wantResult waits for the end of a Run, and checks its error.
func (b *arena) wantResult(res <-chan error, want error) {
	b.t.Helper()
	if err := <-res; !errors.Is(err, want) {
		b.t.Errorf("run: %v, want %v", err, want)
	}
}

// resultByNow returns the error of a Run that must have ended.
func resultByNow(res <-chan error) error {
	select {
	case err := <-res:
		return err
	default:
		return errors.New("it goes on")
	}
}

func (b *arena) elector(name string, edit func(*lease.Config)) *lease.Elector {
	b.t.Helper()
	cfg := lease.Config{Lock: &b.mem, Holder: name, Clock: b.clock}
	if edit != nil {
		edit(&cfg)
	}
	return must.Get(lease.New(cfg))(b.t)
}

// run runs an elector, by default with work that stops as soon as it is told to. It returns
// what stops the elector, and Run's error.
func (b *arena) run(name string, e *lease.Elector, lead func(context.Context, *lease.Term) error) (stop func(), result chan error) {
	ctx, cancel := context.WithCancel(b.ctx)
	result = make(chan error, 1)
	if lead == nil {
		lead = func(ctx context.Context, _ *lease.Term) error { <-ctx.Done(); return nil }
	}
	b.wg.Go(func() {
		result <- e.Run(ctx, func(ctx context.Context, term *lease.Term) error {
			b.write(name + " begins")
			err := lead(ctx, term)
			b.write(name + " ends")
			return err
		})
	})
	return cancel, result
}

// runTimed runs an elector, and tells when each of its leads begins.
func (b *arena) runTimed(name string, e *lease.Elector) <-chan time.Duration {
	begins := make(chan time.Duration, 3)
	b.run(name, e, func(ctx context.Context, _ *lease.Term) error {
		begins <- b.clock.Now()
		<-ctx.Done()
		return nil
	})
	return begins
}

// unconfirmed is work that cannot confirm its end.
func unconfirmed(ctx context.Context, _ *lease.Term) error {
	<-ctx.Done()
	return lease.ErrUnconfirmed
}

func TestHandOverOnStop(t *testing.T) {
	inBubble(t, func(b *arena) {
		stop1, res1 := b.run("m1", b.elector("m1", nil), nil)
		synctest.Wait()
		b.run("m2", b.elector("m2", nil), nil)
		time.Sleep(30 * time.Second)
		b.wantDiary("m1 begins")
		before := b.clock.Now()
		stop1()
		b.wantResult(res1, nil)
		synctest.Wait()
		b.wantDiary("m1 begins", "m1 ends", "m2 begins")
		if took := b.clock.Now() - before; took > 0 {
			t.Errorf("a clean hand-over took %v", took)
		}
	})
}

// A candidate leaves a free lock to others once, and takes it if none of them did. It does not
// wait for a lock that was released to it.
func TestDelay(t *testing.T) {
	inBubble(t, func(b *arena) {
		type call struct {
			at    time.Duration
			ended bool
		}
		var asked []call
		late := func(c *lease.Config) {
			c.Delay = func(_ context.Context, rec lease.Record) time.Duration {
				asked = append(asked, call{b.clock.Now(), rec.Ended})
				time.Sleep(50 * time.Millisecond) // is part of the delay
				return 300 * time.Millisecond
			}
		}
		stop1, _ := b.run("m1", b.elector("m1", nil), nil)
		synctest.Wait()
		begins := b.runTimed("m2", b.elector("m2", late))
		time.Sleep(30 * time.Second)
		free := b.clock.Now()
		stop1()
		if took := <-begins - free; took != 300*time.Millisecond {
			t.Errorf("m2 left it to others for %v", took)
		}
		if want := []call{{free, true}}; !slices.Equal(asked, want) {
			t.Errorf("m2 asked %v, want %v", asked, want)
		}
		b.run("m1", b.elector("m1", nil), nil)
		time.Sleep(time.Second)
		b.mem.Move("m1")
		time.Sleep(time.Second)
		free = b.clock.Now()
		b.mem.Move("m2")
		if took := <-begins - free; took != 0 || len(asked) != 1 {
			t.Errorf("an ordered hand-over took %v, and Delay was called %d times", took, len(asked)-1)
		}
	})
}

func TestRenewalsGoOnDuringAPoliteStop(t *testing.T) {
	inBubble(t, func(b *arena) {
		stop1, _ := b.run("m1", b.elector("m1", nil), func(ctx context.Context, term *lease.Term) error {
			<-ctx.Done()
			if !errors.Is(context.Cause(ctx), lease.ErrStopped) {
				t.Errorf("cause %v", context.Cause(ctx))
			}
			time.Sleep(20 * time.Second) // slow to stop, but there is time
			if !term.Valid() {
				t.Error("the term ran out during a polite stop")
			}
			return nil
		})
		synctest.Wait()
		b.run("m2", b.elector("m2", nil), nil)
		time.Sleep(time.Second)
		stop1()
		time.Sleep(19 * time.Second)
		b.wantDiary("m1 begins")
		time.Sleep(2 * time.Second)
		b.wantDiary("m1 begins", "m1 ends", "m2 begins")
	})
}

func TestOrders(t *testing.T) {
	inBubble(t, func(b *arena) {
		b.run("m1", b.elector("m1", nil), nil)
		synctest.Wait()
		b.run("m2", b.elector("m2", nil), nil)
		b.run("m3", b.elector("m3", nil), nil)
		time.Sleep(5 * time.Second)
		b.mem.Move("m3")
		time.Sleep(10 * time.Second)
		b.wantDiary("m1 begins", "m1 ends", "m3 begins")
		b.mem.Move("m3") // it holds the lock already
		time.Sleep(10 * time.Second)
		b.mem.Pause()
		time.Sleep(time.Minute)
		b.wantDiary("m1 begins", "m1 ends", "m3 begins", "m3 ends")
		b.mem.Move("m2") // also ends the pause
		time.Sleep(time.Second)
		b.wantDiary("m1 begins", "m1 ends", "m3 begins", "m3 ends", "m2 begins")
		b.mem.Move("nobody")
		time.Sleep(10 * time.Second)
		if diary := b.read(); len(diary) != 7 || diary[5] != "m2 ends" || diary[6] == "m2 begins" {
			t.Errorf("after a move to nobody: %q", diary)
		}
	})
}

// A pause is no hand-over: the last holder may take the lock again as soon as the pause ends.
func TestAPauseIsNoHandOver(t *testing.T) {
	inBubble(t, func(b *arena) {
		b.run("m1", b.elector("m1", nil), nil)
		synctest.Wait()
		b.mem.Pause()
		synctest.Wait()
		b.wantDiary("m1 begins", "m1 ends")
		b.mem.Unpause()
		synctest.Wait()
		b.wantDiary("m1 begins", "m1 ends", "m1 begins")
	})
}

// A candidate that handed over leaves the lock to others for a while, unless an order names it.
func TestAnOrderToOneThatHandedOver(t *testing.T) {
	inBubble(t, func(b *arena) {
		first := true
		b.run("m1", b.elector("m1", nil), func(ctx context.Context, _ *lease.Term) error {
			if first {
				first = false
				return &lease.Yield{To: "m9", Reason: "crashed"}
			}
			<-ctx.Done()
			return nil
		})
		synctest.Wait()
		b.run("m2", b.elector("m2", nil), nil)
		time.Sleep(time.Second) // m2 leaves it to m9 for a TTL, m1 for two
		b.wantDiary("m1 begins", "m1 ends")
		b.mem.Move("m1")
		synctest.Wait()
		b.wantDiary("m1 begins", "m1 ends", "m1 begins")
	})
}

// Run returns lead's error even if Run was told to stop.
func TestLeadsErrorAtAStop(t *testing.T) {
	inBubble(t, func(b *arena) {
		half := errors.New("half done")
		stop, res := b.run("m1", b.elector("m1", nil), func(ctx context.Context, _ *lease.Term) error { <-ctx.Done(); return half })
		synctest.Wait()
		stop()
		b.wantResult(res, half)
		if rec, _ := b.mem.Read(b.t.Context()); !rec.Ended || rec.Reason != "stopped" {
			t.Errorf("%+v", rec)
		}
	})
}

// A candidate logs which holder it waits for, and again when that changes. Giving up is not logged
// as a fault of the store.
func TestWaitingIsLogged(t *testing.T) {
	inBubble(t, func(b *arena) {
		var out strings.Builder
		wait := 20 * time.Second
		e := b.elector("m3", func(c *lease.Config) {
			c.Logger = slog.New(slog.NewTextHandler(&out, &slog.HandlerOptions{Level: slog.LevelInfo}))
			c.Wait = &wait
		})
		b.run("m1", b.elector("m1", nil), nil)
		synctest.Wait()
		b.run("m2", b.elector("m2", nil), nil)
		synctest.Wait()
		_, res := b.run("m3", e, nil)
		time.Sleep(5 * time.Second)
		b.mem.Move("m2")
		if err := <-res; !errors.Is(err, lease.ErrNotTaken) {
			t.Fatalf("run: %v", err)
		}
		log := out.String()
		for text, n := range map[string]int{"waiting: another one": 2, "holder=m1": 1, "holder=m2": 1, "not taken in time": 1, "level=WARN": 0} {
			if got := strings.Count(log, text); got != n && (text != "not taken in time" || got == 0) {
				t.Errorf("%q %d times, want %d:\n%s", text, got, n, log)
			}
		}
	})
}

func TestYieldFindsAnother(t *testing.T) {
	inBubble(t, func(b *arena) {
		b.run("m1", b.elector("m1", nil), func(context.Context, *lease.Term) error {
			return &lease.Yield{Reason: "crashed"}
		})
		synctest.Wait()
		b.run("m2", b.elector("m2", nil), nil)
		time.Sleep(time.Minute)
		if diary := b.read(); diary[len(diary)-1] != "m2 begins" {
			t.Errorf("diary %q", diary)
		}
	})
}

func TestYieldWithNobodyElseGoesOn(t *testing.T) {
	inBubble(t, func(b *arena) {
		n := 0
		b.run("m1", b.elector("m1", nil), func(ctx context.Context, _ *lease.Term) error {
			if n++; n < 3 {
				return lease.ErrYield
			}
			<-ctx.Done()
			return nil
		})
		time.Sleep(time.Minute)
		b.wantDiary("m1 begins", "m1 ends", "m1 begins", "m1 ends", "m1 begins")
	})
}

func TestLeadsErrorEndsRunAndReleases(t *testing.T) {
	boom := errors.New("boom")
	for name, want := range map[string]error{"done": nil, "failed": boom} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(b *arena) {
				_, res := b.run("m1", b.elector("m1", nil), func(context.Context, *lease.Term) error { return want })
				b.wantResult(res, want)
				rec, _ := b.mem.Read(b.ctx)
				if !rec.Ended {
					t.Errorf("not released: %+v", rec)
				}
			})
		})
	}
}

func TestUnconfirmedIsNotReleased(t *testing.T) {
	inBubble(t, func(b *arena) {
		first := true
		b.run("m1", b.elector("m1", func(c *lease.Config) { c.LockDelay = 2 * time.Second }), func(ctx context.Context, _ *lease.Term) error {
			if first {
				first = false
				return lease.ErrUnconfirmed
			}
			<-ctx.Done()
			return nil
		})
		synctest.Wait()
		b.run("m2", b.elector("m2", nil), nil)
		time.Sleep(5 * time.Second) // TTL 3 s · 1.01 + 2 s: not even the same candidate takes it earlier
		b.wantDiary("m1 begins", "m1 ends")
		time.Sleep(100 * time.Millisecond)
		if diary := b.read(); len(diary) != 3 {
			t.Errorf("diary %q", diary)
		}
	})
}

// With Once, a lease that is not released counts as lost, whatever ended it: Run does not
// campaign again.
func TestUnconfirmedEndsRunWithOnce(t *testing.T) {
	for name, lead := range map[string]lead{
		"the term was lost":   unconfirmed,
		"the work gave it up": func(context.Context, *lease.Term) error { return lease.ErrUnconfirmed },
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(b *arena) {
				_, res := b.run("m1", b.elector("m1", func(c *lease.Config) { c.Once = true }), lead)
				synctest.Wait()
				b.mem.Delete()
				time.Sleep(time.Minute)
				if err := resultByNow(res); !errors.Is(err, lease.ErrLost) || !errors.Is(err, lease.ErrUnconfirmed) {
					t.Errorf("run: %v", err)
				}
				b.wantDiary("m1 begins", "m1 ends")
			})
		})
	}
}

// A lease that is lost while lead is still starting its work counts as lost, even if lead
// returns a Yield.
func TestLossIsNoHandOver(t *testing.T) {
	inBubble(t, func(b *arena) {
		_, res := b.run("m1", b.elector("m1", func(c *lease.Config) { c.Once = true }), func(ctx context.Context, _ *lease.Term) error {
			<-ctx.Done()
			return &lease.Yield{Reason: "the guard could not be started"}
		})
		synctest.Wait()
		b.mem.Delete()
		time.Sleep(time.Minute)
		if err := resultByNow(res); !errors.Is(err, lease.ErrLost) {
			t.Errorf("run: %v", err)
		}
	})
}

// If Run is called again after an unconfirmed end, it waits for the old lease to expire.
func TestUnconfirmedIsWaitedForByTheNextRun(t *testing.T) {
	inBubble(t, func(b *arena) {
		e := b.elector("m1", nil)
		stop, res := b.run("m1", e, unconfirmed)
		synctest.Wait()
		stop()
		b.wantResult(res, nil)
		b.run("m1", e, nil)
		time.Sleep(3 * time.Second)
		b.wantDiary("m1 begins", "m1 ends")
		time.Sleep(time.Second)
		b.wantDiary("m1 begins", "m1 ends", "m1 begins")
	})
}

type brokenLock struct{ leasetest.Memory }

func (*brokenLock) Read(context.Context) (lease.Record, error) {
	return lease.Record{}, errors.New("no answer")
}

// With Config.Wait, Run gives up in time and starts no work, but not while the holder is dead.
func TestWait(t *testing.T) {
	for name, tc := range map[string]struct {
		wait    time.Duration
		prepare func(*arena)
		lock    lease.Lock
		want    string // in the error; empty: the lease begins
		after   time.Duration
	}{
		"free, no wait":             {0, nil, nil, "", 0},
		"held, no wait":             {0, func(b *arena) { b.run("m1", b.elector("m1", nil), nil) }, nil, "m1 at  holds it", 800 * time.Millisecond},
		"held, for longer":          {10 * time.Second, func(b *arena) { b.run("m1", b.elector("m1", nil), nil) }, nil, "m1 at  holds it", 11 * time.Second},
		"released in time":          {10 * time.Second, func(b *arena) { b.stopAfter("m1", 5*time.Second) }, nil, "", 5 * time.Second},
		"held by the same name":     {0, func(b *arena) { b.stopAfter("m2", 5*time.Second) }, nil, "", 5 * time.Second},
		"held by a dead holder":     {0, func(b *arena) { b.dead(3 * time.Second) }, nil, "", 3100 * time.Millisecond},
		"the record is deleted":     {0, func(b *arena) { b.dead(time.Hour); time.AfterFunc(time.Millisecond, b.mem.Delete) }, nil, "", 2 * time.Hour},
		"paused":                    {time.Second, func(b *arena) { b.mem.Pause() }, nil, "paused", 2 * time.Second},
		"paused, resumed in time":   {time.Second, func(b *arena) { b.mem.Pause(); time.AfterFunc(time.Second/2, b.mem.Unpause) }, nil, "", time.Second},
		"the store does not answer": {time.Second, nil, &brokenLock{}, "no answer", 3 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(b *arena) {
				if tc.prepare != nil {
					tc.prepare(b)
					synctest.Wait()
				}
				before := b.clock.Now()
				var began bool
				e := b.elector("m2", func(c *lease.Config) {
					c.Wait = &tc.wait
					if tc.lock != nil {
						c.Lock = tc.lock
					}
				})
				err := e.Run(b.ctx, func(context.Context, *lease.Term) error { began = true; return nil })
				if took := b.clock.Now() - before; took > tc.after {
					t.Errorf("after %v", took)
				}
				if tc.want == "" && (err != nil || !began) || tc.want != "" && (!errors.Is(err, lease.ErrNotTaken) || !strings.Contains(err.Error(), tc.want) || began) {
					t.Errorf("began %v, %v", began, err)
				}
			})
		})
	}
}

// stopAfter runs an elector and stops it after d.
func (b *arena) stopAfter(name string, d time.Duration) {
	stop, _ := b.run(name, b.elector(name, nil), nil)
	time.AfterFunc(d, stop)
}

// dead takes the lock for a holder that never renews it.
func (b *arena) dead(ttl time.Duration) {
	b.t.Helper()
	b.take(lease.Claim{ID: "dead", Holder: "m1", TTL: ttl})
}

// take takes the lock as it is now, without an elector.
func (b *arena) take(c lease.Claim) lease.Held {
	b.t.Helper()
	rec, readErr := b.mem.Read(b.ctx)
	held, err := b.mem.Take(b.ctx, rec, c)
	if err := errors.Join(readErr, err); err != nil {
		b.t.Error(err)
	}
	return held
}

// hookedHeld is a lease whose renewals are made by one of the locks of these tests.
type hookedHeld struct {
	lease.Held
	renewal func(h lease.Held, validFor time.Duration) func(context.Context) error
}

func (h hookedHeld) Renewal(validFor time.Duration) func(context.Context) error {
	return h.renewal(h.Held, validFor)
}

// deafLock is a lock that can be told to stop answering renewals.
type deafLock struct {
	*leasetest.Memory
	deaf atomic.Bool
}

func (l *deafLock) Take(ctx context.Context, seen lease.Record, c lease.Claim) (lease.Held, error) {
	h, err := l.Memory.Take(ctx, seen, c)
	return hookedHeld{h, l.renewal}, err
}

func (l *deafLock) renewal(h lease.Held, validFor time.Duration) func(context.Context) error {
	if l.deaf.Load() {
		return noAnswer
	}
	return h.Renewal(validFor)
}

// noAnswer is a request that is not answered.
func noAnswer(ctx context.Context) error {
	<-ctx.Done()
	return ctx.Err()
}

func TestLossInTime(t *testing.T) {
	inBubble(t, func(b *arena) {
		lock := &deafLock{Memory: &b.mem}
		var told, deadline time.Duration
		e := b.elector("m1", func(c *lease.Config) { c.Lock, c.Once = lock, true })
		_, res := b.run("m1", e, func(ctx context.Context, term *lease.Term) error {
			<-ctx.Done()
			told = b.clock.Now()
			deadline, _ = term.Deadline()
			if !errors.Is(context.Cause(ctx), lease.ErrLost) {
				t.Errorf("cause %v", context.Cause(ctx))
			}
			select {
			case <-term.Lost():
			default:
				t.Error("Lost is not closed")
			}
			return nil
		})
		time.Sleep(10 * time.Second)
		lock.deaf.Store(true)
		b.wantResult(res, lease.ErrLost)
		if margin := deadline - told; margin != lease.DefaultStopTime {
			t.Errorf("told %v before the deadline, want %v", margin, lease.DefaultStopTime)
		}
		// The work has stopped, so the others need not wait for the rest of the TTL.
		if rec, _ := b.mem.Read(b.ctx); !rec.Ended {
			t.Errorf("not released: %+v", rec)
		}
	})
}

func TestStuck(t *testing.T) {
	inBubble(t, func(b *arena) {
		lock := &deafLock{Memory: &b.mem}
		release := make(chan struct{})
		_, res := b.run("m1", b.elector("m1", func(c *lease.Config) { c.Lock = lock }), func(context.Context, *lease.Term) error {
			<-release
			return nil
		})
		time.Sleep(10 * time.Second)
		before := b.clock.Now()
		lock.deaf.Store(true)
		b.wantResult(res, lease.ErrStuck)
		if took := b.clock.Now() - before; took > lease.DefaultTTL {
			t.Errorf("told %v after the last renewal", took)
		}
		if rec, _ := b.mem.Read(b.ctx); rec.Ended {
			t.Error("released though the work is stuck")
		}
		close(release)
	})
}

// thawed is the clock of a process that was frozen: its timers fire late.
type thawed struct {
	bubbleClock
	frozen *atomic.Int64 // in total, ns
}

func (c thawed) Now() time.Duration {
	return c.bubbleClock.Now() + time.Duration(c.frozen.Load())
}

func (c thawed) At(t time.Duration) (<-chan struct{}, func()) {
	return c.bubbleClock.At(t - time.Duration(c.frozen.Load()))
}

// A holder that was frozen beyond its deadline waits until lead has noticed that the dead man's
// switch killed the work, and campaigns again.
func TestThawedHolderCampaignsAgain(t *testing.T) {
	for name, told := range map[string]bool{"frozen while it held": false, "frozen when it had been told to stop": true} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(b *arena) {
				clock := thawed{b.clock, new(atomic.Int64)}
				lock := &deafLock{Memory: &b.mem}
				stop, res := b.run("m1", b.elector("m1", func(c *lease.Config) { c.Lock, c.Clock = lock, clock }), func(ctx context.Context, _ *lease.Term) error {
					<-ctx.Done()
					if told {
						lock.deaf.Store(false)
						clock.frozen.Store(int64(time.Minute))
					}
					time.Sleep(2 * time.Second)
					return nil
				})
				time.Sleep(10 * time.Second)
				if told {
					lock.deaf.Store(true)
				} else {
					clock.frozen.Store(int64(time.Minute))
				}
				time.Sleep(20 * time.Second)
				if diary := b.read(); len(diary) <= 2 {
					t.Errorf("diary %q: no second term", diary)
				}
				stop()
				b.wantResult(res, nil)
			})
		})
	}
}

func TestStatus(t *testing.T) {
	inBubble(t, func(b *arena) {
		e := b.elector("m1", nil)
		if s, _ := e.Status(); s.Role != lease.Idle {
			t.Errorf("before: %+v", s)
		}
		stop, res := b.run("m1", e, nil)
		time.Sleep(10 * time.Second)
		s, changed := e.Status()
		if s.Role != lease.Holding || s.Token == 0 || s.Err != nil || b.clock.Now()-s.Renewed > time.Second {
			t.Errorf("holding: %+v", s)
		}
		<-changed // a renewal
		stop()
		<-res
		if s, _ := e.Status(); s.Role != lease.Idle || s.Token != 0 {
			t.Errorf("after: %+v", s)
		}
	})
}

func TestStandingCost(t *testing.T) {
	inBubble(t, func(b *arena) {
		b.run("m1", b.elector("m1", nil), nil)
		synctest.Wait()
		b.run("m2", b.elector("m2", nil), nil)
		before, _ := b.mem.Read(b.ctx)
		time.Sleep(100 * time.Second)
		after, _ := b.mem.Read(b.ctx)
		if writes := after.Rev - before.Rev; writes > 3*100 || writes < 100 {
			t.Errorf("%d writes in 100 s", writes)
		}
	})
}

// The record says why the last lease ended, and who should take over.
func TestWhatATermLeavesBehind(t *testing.T) {
	for name, c := range map[string]struct {
		lead  lead // nil: it stops when it is told to
		order func(*arena)
		want  lease.Release
	}{
		"finished":    {func(context.Context, *lease.Term) error { return nil }, nil, lease.Release{Reason: "finished"}},
		"failed":      {func(context.Context, *lease.Term) error { return errors.New("boom") }, nil, lease.Release{Reason: "boom"}},
		"handed over": {func(context.Context, *lease.Term) error { return &lease.Yield{To: "m2", Reason: "crashed"} }, nil, lease.Release{Next: "m2", Reason: "crashed"}},
		"moved":       {nil, func(b *arena) { b.mem.Move("m2") }, lease.Release{Next: "m2", Reason: "moved"}},
		"paused":      {nil, func(b *arena) { b.mem.Pause() }, lease.Release{Reason: "paused"}},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(b *arena) {
				b.run("m1", b.elector("m1", nil), c.lead)
				synctest.Wait()
				if c.order != nil {
					c.order(b)
					synctest.Wait()
				}
				if rec, err := b.mem.Read(b.ctx); err != nil || !rec.Ended || rec.Release != c.want {
					t.Errorf("%+v, %v; want %+v", rec, err, c.want)
				}
			})
		})
	}
}

// Renewals overlap. An answer that arrives after that of a later renewal changes nothing.
func TestAnAnswerThatWasOvertaken(t *testing.T) {
	inBubble(t, func(b *arena) {
		lock := late(&b.mem, 0)
		e := b.elector("m1", func(c *lease.Config) { c.Lock = lock })
		b.run("m1", e, nil)
		time.Sleep(5 * time.Second)
		lock.late.Store(int64(time.Second))
		time.Sleep(e.Config().RenewEvery)
		lock.late.Store(0)
		before, changed := e.Status()
		for end := b.clock.Now() + 5*time.Second; b.clock.Now() < end; {
			<-changed
			var now lease.Status
			if now, changed = e.Status(); now.Renewed < before.Renewed || now.Until < before.Until {
				t.Fatalf("renewed at %v until %v, and before at %v until %v", now.Renewed, now.Until, before.Renewed, before.Until)
			} else {
				before = now
			}
		}
	})
}
