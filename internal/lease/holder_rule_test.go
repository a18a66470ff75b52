package lease_test

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/lease"
	"github.com/hactl/hactl/test/leasetest"
	"github.com/hactl/hactl/test/must"
)

const quick = 1300 * time.Millisecond

// lateLock delays the answers to renewals.
type lateLock struct {
	lease.Lock
	late atomic.Int64
}

func late(l lease.Lock, d time.Duration) *lateLock {
	out := &lateLock{Lock: l}
	out.late.Store(int64(d))
	return out
}

func (l *lateLock) Take(ctx context.Context, seen lease.Record, c lease.Claim) (lease.Held, error) {
	h, err := l.Lock.Take(ctx, seen, c)
	return hookedHeld{h, l.renewal}, err
}

func (l *lateLock) renewal(h lease.Held, validFor time.Duration) func(context.Context) error {
	send := h.Renewal(validFor)
	return func(ctx context.Context) error {
		err := send(ctx)
		if d := time.Duration(l.late.Load()); d > 0 {
			sleep.For(ctx, d)
		}
		return err
	}
}

// hangingLock answers nobody while it hangs. Afterwards it answers renewals last, or never if it
// loses them, as etcd does when its leader dies.
type hangingLock struct {
	*leasetest.Memory
	loses bool
	mu    sync.Mutex
	over  chan struct{} // closed when it answers again; nil: it does not hang
}

// hang makes the lock hang for d.
func (l *hangingLock) hang(d time.Duration) {
	over := make(chan struct{})
	l.mu.Lock()
	l.over = over
	l.mu.Unlock()
	time.Sleep(d)
	l.mu.Lock()
	l.over = nil
	l.mu.Unlock()
	close(over)
}

// wait waits until the lock no longer hangs, and then for more.
func (l *hangingLock) wait(ctx context.Context, more time.Duration) error {
	l.mu.Lock()
	over := l.over
	l.mu.Unlock()
	if over == nil {
		return nil
	}
	select {
	case <-over:
		time.Sleep(more)
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (l *hangingLock) Read(ctx context.Context) (lease.Record, error) {
	if err := l.wait(ctx, 0); err != nil {
		return lease.Record{}, err
	}
	return l.Memory.Read(ctx)
}

func (l *hangingLock) Take(ctx context.Context, seen lease.Record, c lease.Claim) (lease.Held, error) {
	if err := l.wait(ctx, 0); err != nil {
		return nil, err
	}
	h, err := l.Memory.Take(ctx, seen, c)
	return hookedHeld{h, l.renewal}, err
}

func (l *hangingLock) renewal(h lease.Held, validFor time.Duration) func(context.Context) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.loses && l.over != nil {
		return noAnswer
	}
	send := h.Renewal(validFor)
	return func(ctx context.Context) error {
		if err := l.wait(ctx, 10*time.Millisecond); err != nil {
			return err
		}
		return send(ctx)
	}
}

// If the store hangs for longer than a short lease is valid, the lease is lost, unless the work
// can be suspended: then its holder keeps it.
func TestSuspendedWorkKeepsItsTerm(t *testing.T) {
	for i := range 32 { // the store hangs from different moments between two renewals on
		suspends, hang := i%2 == 0, 2*time.Second
		inBubble(t, func(b *arena) {
			lock := &hangingLock{Memory: &b.mem, loses: i >= 16}
			if lock.loses {
				hang = 1200 * time.Millisecond
			}
			edit := func(c *lease.Config) { c.QuickTTL, c.Suspends, c.Lock = quick, suspends, lock }
			b.run("m1", b.elector("m1", edit), nil)
			time.Sleep(time.Minute)
			b.run("m2", b.elector("m2", edit), nil)
			time.Sleep(time.Minute + time.Duration(i%16)*25*time.Millisecond)
			lock.hang(hang)
			time.Sleep(time.Minute)
			if rec, err := b.mem.Read(b.ctx); err != nil || suspends != (rec.Token == 1) {
				t.Errorf("suspends %v: %+v, %v", suspends, rec, err)
			}
			if suspends {
				b.wantDiary("m1 begins")
			}
		})
	}
}

// A short lease that was lost because the store hung is the last quick one for a day.
func TestALostQuickTermIsTheLast(t *testing.T) {
	for i := range 16 { // the store hangs from different moments between two renewals on
		inBubble(t, func(b *arena) {
			lock := &hangingLock{Memory: &b.mem}
			b.run("m1", b.elector("m1", func(c *lease.Config) { c.QuickTTL, c.Lock = 1500*time.Millisecond, lock }), nil)
			time.Sleep(time.Minute + time.Duration(i)*25*time.Millisecond)
			lock.hang(2 * time.Second)
			time.Sleep(time.Hour)
			if rec, err := b.mem.Read(b.ctx); err != nil || rec.Token == 1 || rec.ValidFor != 0 {
				t.Errorf("%+v, %v; want a second term that is not a quick one", rec, err)
			}
		})
	}
}

// If the store becomes slow and stays so, the lease gets the full TTL back, and is kept.
func TestASlowStoreGivesTheFullTTLBack(t *testing.T) {
	inBubble(t, func(b *arena) {
		lock := late(&b.mem, 0)
		b.run("m1", b.elector("m1", func(c *lease.Config) { c.QuickTTL, c.Suspends, c.Lock = quick, true, lock }), nil)
		for _, step := range []struct{ late, want time.Duration }{{0, quick}, {800 * time.Millisecond, 0}, {0, quick}} {
			lock.late.Store(int64(step.late))
			time.Sleep(time.Minute)
			if rec, err := b.mem.Read(b.ctx); err != nil || rec.Token != 1 || rec.ValidFor != step.want {
				t.Errorf("answers after %v: %+v, %v; want token 1, valid for %v", step.late, rec, err, step.want)
			}
		}
		b.wantDiary("m1 begins")
	})
}

// strayLock keeps one quick renewal back, and answers none once it is silent.
type strayLock struct {
	*leasetest.Memory
	forgets bool // what was known when the renewal was made; a mutant

	mu     sync.Mutex
	want   bool // keep the next quick renewal back
	stray  func(context.Context) error
	silent bool
}

func (l *strayLock) Take(ctx context.Context, seen lease.Record, c lease.Claim) (lease.Held, error) {
	h, err := l.Memory.Take(ctx, seen, c)
	return hookedHeld{h, l.renewal}, err
}

func (l *strayLock) renewal(h lease.Held, validFor time.Duration) func(context.Context) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case l.want && validFor != 0:
		l.want, l.stray = false, h.Renewal(validFor)
		if l.forgets {
			l.stray = func(ctx context.Context) error { return h.Renewal(validFor)(ctx) }
		}
		return noAnswer
	case l.silent:
		return noAnswer
	default:
		return h.Renewal(validFor)
	}
}

// A renewal that announces the quick TTL may arrive after the lease has its full TTL again. Then it
// must have no effect, because the others would take the lock too early. The test notices a lock
// that breaks this rule, or that decides only when it is sent what a renewal may replace.
func TestALateQuickRenewalHasNoEffect(t *testing.T) {
	for name, c := range map[string]struct {
		broken  leasetest.Broken
		forgets bool
	}{
		"the rule":                      {},
		string(leasetest.QuickReplaces): {broken: leasetest.QuickReplaces},
		"decided when it is sent":       {forgets: true},
	} {
		mutant := name != "the rule"
		inBubble(t, func(b *arena) {
			b.mem.Broken = c.broken
			lock := &strayLock{Memory: &b.mem, forgets: c.forgets}
			var term *lease.Term
			b.run("m1", b.elector("m1", func(c *lease.Config) { c.QuickTTL, c.Suspends, c.Lock = quick, true, lock }),
				func(ctx context.Context, t *lease.Term) error {
					term = t
					<-ctx.Done()
					return lease.ErrUnconfirmed
				})
			time.Sleep(time.Minute)
			taken := b.runTimed("m2", b.elector("m2", nil))
			set := func(f func()) {
				lock.mu.Lock()
				defer lock.mu.Unlock()
				f()
			}
			set(func() { lock.want = true })
			time.Sleep(900 * time.Millisecond) // the next renewals are for the full TTL
			set(func() { lock.silent = true })
			deadline, _ := term.Deadline()
			if err := lock.stray(b.ctx); (err == nil) != mutant {
				t.Errorf("%s: the late renewal: %v", name, err)
			}
			if at := <-taken; (at < deadline) != mutant {
				t.Errorf("%s: taken at %v, and the holder's deadline was %v", name, at, deadline)
			}
		})
	}
}

// The others wait for a silent holder for as long as its last renewal announced.
func TestOthersWaitForTheAnnouncedValidity(t *testing.T) {
	for name, c := range map[string]struct {
		held, late time.Duration // how long the lease has lasted, and the delay of answers
		want       time.Duration
		slow       bool // the machine
	}{
		"a slow machine":                 {held: 2 * time.Minute, slow: true, want: lease.DefaultTTL},
		"a quick store":                  {held: 2 * time.Minute, late: 100 * time.Millisecond, want: quick},
		"a slow store":                   {held: 2 * time.Minute, late: 200 * time.Millisecond, want: lease.DefaultTTL},
		"a term that has just begun":     {held: 8 * time.Second, want: lease.DefaultTTL},
		"a term that is a quick one now": {held: 13 * time.Second, want: quick},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(b *arena) {
				lock := &deafLock{Memory: &b.mem}
				edit := func(cfg *lease.Config) { cfg.QuickTTL, cfg.Slow = quick, func() bool { return c.slow } }
				b.run("m1", b.elector("m1", func(cfg *lease.Config) { edit(cfg); cfg.Lock = late(lock, c.late) }), unconfirmed)
				time.Sleep(c.held)
				taken := b.runTimed("m2", b.elector("m2", edit))
				time.Sleep(10 * time.Millisecond)
				lock.deaf.Store(true)
				rec := must.Get(b.mem.Read(b.ctx))(t)
				silent := b.clock.Now()
				took := <-taken - silent
				// The last renewal was sent up to 450 ms before the holder fell silent.
				if longest := c.want + c.want/100; took > longest || took < longest-450*time.Millisecond {
					t.Errorf("taken %v after the holder fell silent, want %v to %v; its last renewal announced %v",
						took, longest-450*time.Millisecond, longest, rec.ValidFor)
				}
			})
		})
	}
}

// After a slow answer in a short lease, the same elector's next leases keep the full TTL for a
// day. A slow answer in a normal lease only makes that lease wait before it becomes a short one.
func TestASlowAnswerIsRemembered(t *testing.T) {
	inBubble(t, func(b *arena) {
		lock := late(&b.mem, 600*time.Millisecond)
		e := b.elector("m1", func(c *lease.Config) { c.QuickTTL, c.Lock = quick, lock })
		announced := func(after time.Duration) time.Duration {
			stop, res := b.run("m1", e, nil)
			time.Sleep(after)
			rec, err := b.mem.Read(b.ctx)
			stop()
			b.wantResult(res, nil)
			if err != nil {
				t.Error(err)
			}
			return rec.ValidFor
		}
		if got := announced(2 * time.Minute); got != 0 {
			t.Errorf("a slow store: %v", got)
		}
		lock.late.Store(0)
		stop, res := b.run("m1", e, nil)
		time.Sleep(2 * time.Minute)
		lock.late.Store(int64(700 * time.Millisecond))
		time.Sleep(time.Second)
		lock.late.Store(0)
		stop()
		b.wantResult(res, nil)
		if got := announced(time.Hour); got != 0 {
			t.Errorf("an hour later: %v", got)
		}
		if got := announced(26 * time.Hour); got != quick {
			t.Errorf("a day later: %v, want %v", got, quick)
		}
	})
}
