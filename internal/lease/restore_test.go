package lease_test

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hactl/hactl/internal/lease"
	"github.com/hactl/hactl/test/leasetest"
)

// A backup is restored that contains the current holder's lease, or only an earlier one. Its
// revisions are used again, or raised as a good restore does. In each case somebody works soon,
// never two at once, and orders are obeyed afterwards.
func TestRestoredStore(t *testing.T) {
	for name, tc := range map[string]struct {
		moved bool // to m2, after the backup was made
		raise int64
		want  []string // until a TTL after the restore
	}{
		"the holder is the same":         {want: []string{"m1 begins"}},
		"the holder is the same, raised": {raise: 1e9, want: []string{"m1 begins"}},
		"there was another":              {moved: true, want: []string{"m1 begins", "m1 ends", "m2 begins", "m2 ends", "m? begins"}},
		"there was another, raised":      {moved: true, raise: 1e9, want: []string{"m1 begins", "m1 ends", "m2 begins", "m2 ends", "m? begins"}},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(b *arena) {
				b.run("m1", b.elector("m1", nil), nil)
				synctest.Wait()
				b.run("m2", b.elector("m2", nil), nil)
				b.run("m3", b.elector("m3", nil), nil)
				time.Sleep(5 * time.Second)
				restore := b.mem.Backup()
				if tc.moved {
					b.mem.Move("m2")
				}
				time.Sleep(time.Minute)
				restore(tc.raise, false)
				time.Sleep(lease.DefaultTTL + time.Second)
				story := b.wantStory(tc.want)
				last := story[len(story)-1][:2]
				b.mem.Move("m3")
				if last == "m3" {
					b.mem.Move("m1")
				}
				time.Sleep(time.Second)
				diary := b.read()
				if n := len(diary); n != len(story)+2 || diary[n-2] != last+" ends" || !strings.HasSuffix(diary[n-1], " begins") {
					t.Errorf("an order after the restore: %q", diary)
				}
			})
		})
	}
}

// A restored backup brings back the claim of m1's last lease, or the state before it, while m2
// works. m1 ended that lease itself, but must not take the lock before m2 has stopped.
func TestRestoredAfterOnesOwnTerm(t *testing.T) {
	for name, before := range map[string]bool{"the claim": false, "the state before it": true} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(b *arena) {
				lock := &unreadableWhileHeld{Lock: &b.mem}
				m1 := b.elector("m1", func(c *lease.Config) { c.Lock = lock })
				restore := b.mem.Backup()
				stop, res := b.run("m1", m1, nil)
				synctest.Wait()
				if !before {
					restore = b.mem.Backup()
				}
				stop()
				b.wantResult(res, nil)
				lock.held.Store(false)
				b.run("m2", b.elector("m2", nil), nil)
				synctest.Wait()
				restore(1e9, false)
				b.run("m1", m1, nil)
				synctest.Wait()
				b.wantDiary("m1 begins", "m1 ends", "m2 begins")
			})
		})
	}
}

// unreadableWhileHeld is a lock that cannot be read from a take until held is set to false.
type unreadableWhileHeld struct {
	lease.Lock
	held atomic.Bool
}

func (l *unreadableWhileHeld) Take(ctx context.Context, seen lease.Record, c lease.Claim) (lease.Held, error) {
	l.held.Store(true)
	return l.Lock.Take(ctx, seen, c)
}

func (l *unreadableWhileHeld) Read(ctx context.Context) (lease.Record, error) {
	if l.held.Load() {
		return lease.Record{}, errSick
	}
	return l.Lock.Read(ctx)
}

// A restored backup contains a short lease of m1, while m2 works with the full TTL and does not
// reach the store. m1 notices the restore because its last lease had seen later revisions, so it
// waits for the full TTL.
func TestRestoredQuickTerm(t *testing.T) {
	inBubble(t, func(b *arena) {
		m1 := b.elector("m1", func(c *lease.Config) { c.QuickTTL = quick })
		stop, res := b.run("m1", m1, nil)
		time.Sleep(2 * time.Minute)
		restore := b.mem.Backup()
		time.Sleep(5 * time.Second)
		stop()
		b.wantResult(res, nil)
		lock := &deafLock{Memory: &b.mem}
		b.run("m2", b.elector("m2", func(c *lease.Config) { c.Lock, c.Once = &unreadableWhileHeld{Lock: lock}, true }), nil)
		synctest.Wait()
		lock.deaf.Store(true)
		restore(0, false)
		b.run("m1", m1, nil)
		time.Sleep(5 * time.Second)
		b.wantDiary("m1 begins", "m1 ends", "m2 begins", "m2 ends", "m1 begins")
	})
}

// A restore without raised revisions is logged, because whoever checks tokens refuses the new
// leases.
func TestTokensThatWentBackAreLogged(t *testing.T) {
	inBubble(t, func(b *arena) {
		var out strings.Builder
		restore := b.mem.Backup()
		b.run("m0", b.elector("m0", nil), func(context.Context, *lease.Term) error { return nil })
		synctest.Wait()
		b.run("m1", b.elector("m1", func(c *lease.Config) { c.Logger = slog.New(slog.NewTextHandler(&out, nil)) }), nil)
		time.Sleep(5 * time.Second)
		restore(0, false)
		time.Sleep(5 * time.Second)
		synctest.Wait()
		if n := strings.Count(out.String(), "tokens went back"); n != 1 {
			t.Errorf("logged %d times, want once:\n%s", n, out.String())
		}
	})
}

// wantStory is like wantDiary, but a ? in a line matches any digit. It returns the diary.
func (b *arena) wantStory(want []string) []string {
	b.t.Helper()
	story := b.read()
	for i, line := range story {
		if i < len(want) && strings.Contains(want[i], "?") && len(line) > 1 {
			line = line[:1] + "?" + line[2:]
		}
		if i >= len(want) || line != want[i] {
			b.t.Fatalf("diary %q, want %q", story, want)
		}
	}
	if len(story) != len(want) {
		b.t.Fatalf("diary %q, want %q", story, want)
	}
	return story
}

// wantBeginAfterTTL checks that nobody begins for a TTL, and name within the next.
func (b *arena) wantBeginAfterTTL(name string) {
	b.t.Helper()
	time.Sleep(lease.DefaultTTL)
	b.wantDiary()
	time.Sleep(lease.DefaultTTL)
	b.wantDiary(name + " begins")
}

func claimOf(name string) lease.Claim {
	return lease.Claim{ID: name, Holder: name, TTL: lease.DefaultTTL}
}

// islandLock can be cut off. It hears nothing from its watch.
type islandLock struct {
	*leasetest.Memory
	believes bool // a store that was restored; a mutant
	cut      atomic.Bool
}

func (*islandLock) Watch(ctx context.Context, after lease.Record) <-chan lease.Record {
	return silentLock{}.Watch(ctx, after)
}

func (l *islandLock) Take(ctx context.Context, seen lease.Record, c lease.Claim) (lease.Held, error) {
	h, err := l.Memory.Take(ctx, seen, c)
	return hookedHeld{h, l.renewal}, err
}

func (l *islandLock) renewal(h lease.Held, validFor time.Duration) func(context.Context) error {
	send := h.Renewal(validFor)
	if l.cut.Load() {
		return noAnswer
	}
	return func(ctx context.Context) error {
		err := send(ctx)
		if l.believes && errors.Is(err, lease.ErrRestored) {
			return nil
		}
		return err
	}
}

// m1 is cut off, its work suspended, and m2 takes over. Then a backup is restored that contains
// m1's lease, but not m2's. m1's next renewal succeeds, and must not continue its work. The test
// notices each mistake.
func TestSuspendedWorkDoesNotContinueAfterARestore(t *testing.T) {
	const believes, unrecognized = "the holder believes the restored store", "the restored store looks like the old one"
	for _, mistake := range []string{"", believes, unrecognized} {
		inBubble(t, func(b *arena) {
			lock := &islandLock{Memory: &b.mem, believes: mistake == believes}
			var term *lease.Term
			b.run("m1", b.elector("m1", func(c *lease.Config) { c.QuickTTL, c.Suspends, c.Lock = quick, true, lock }),
				func(ctx context.Context, t *lease.Term) error {
					if term == nil {
						term = t
					}
					<-ctx.Done()
					return nil
				})
			time.Sleep(time.Minute)
			taken := b.runTimed("m2", b.elector("m2", nil))
			restore := b.mem.Backup()
			lock.cut.Store(true)
			at := <-taken
			restore(1000, mistake != unrecognized)
			lock.cut.Store(false)
			time.Sleep(time.Second)
			if deadline, _ := term.Deadline(); (deadline > at) != (mistake != "") {
				t.Errorf("mistake %q: m2 took the lock at %v, and m1's deadline was %v", mistake, at, deadline)
			}
		})
	}
}

// A backup has m1's short lease. m1 then renews it for the full TTL, and falls silent. Only the
// heartbeat tells m2 that the backup was restored.
func TestARestoredShortLeaseIsNotBelieved(t *testing.T) {
	for _, mutant := range []string{"", "a restored store is believed"} {
		inBubble(t, func(b *arena) {
			lock := &islandLock{Memory: &b.mem}
			terms := make(chan *lease.Term, 1)
			b.run("m1", b.elector("m1", func(c *lease.Config) { c.QuickTTL, c.Suspends, c.Once, c.Lock = quick, true, true, lock }),
				func(ctx context.Context, t *lease.Term) error {
					terms <- t
					<-ctx.Done()
					return nil
				})
			time.Sleep(time.Minute)
			synctest.Wait()
			m2 := b.elector("m2", nil)
			if mutant != "" {
				lease.Mutants[mutant](m2)
			}
			taken := b.runTimed("m2", m2)
			restore := b.mem.Backup()
			lock.cut.Store(true) // one renewal gets no answer
			time.Sleep(500 * time.Millisecond)
			lock.cut.Store(false)
			time.Sleep(time.Second)
			lock.cut.Store(true)
			synctest.Wait()
			deadline, _ := (<-terms).Deadline()
			restore(1e9, false)
			if at := <-taken; (at < deadline) != (mutant != "") {
				t.Errorf("mutant %q: m2 took the lock at %v, and m1's deadline was %v", mutant, at, deadline)
			}
		})
	}
}

// While its work stops, m1 sees m2's lease, and then a restored store that has only its own. It must
// remember both when it campaigns again.
func TestRestoredWhileTheWorkStops(t *testing.T) {
	inBubble(t, func(b *arena) {
		lock := &fedLock{Lock: &b.mem, changes: make(chan lease.Record)}
		show := func() {
			rec, _ := b.mem.Read(b.ctx)
			lock.changes <- rec
			synctest.Wait()
		}
		stopped := make(chan struct{})
		b.run("m1", b.elector("m1", func(c *lease.Config) { c.Lock = lock }), func(ctx context.Context, _ *lease.Term) error {
			<-ctx.Done()
			<-stopped
			return nil
		})
		synctest.Wait()
		restore := b.mem.Backup()
		b.take(lease.Claim{ID: "2", Holder: "m2", TTL: lease.DefaultTTL})
		show()
		restore(1e9, false)
		show()
		close(stopped)
		time.Sleep(lease.DefaultTTL)
		b.wantDiary("m1 begins", "m1 ends")
		time.Sleep(time.Second)
		b.wantDiary("m1 begins", "m1 ends", "m1 begins")
	})
}

// fedLock is a lock whose watches deliver what the test sends.
type fedLock struct {
	lease.Lock
	changes chan lease.Record
}

func (l *fedLock) Watch(ctx context.Context, _ lease.Record) <-chan lease.Record {
	out := make(chan lease.Record, 2)
	go func() {
		defer close(out)
		for {
			select {
			case rec := <-l.changes:
				out <- rec
			case <-ctx.Done():
				return
			}
		}
	}()
	return out
}

// m3 sees m2's lease in one read, and in the next a restored store, which m1's late release has reached.
func TestALateReleaseReachesTheRestoredStore(t *testing.T) {
	for name, lastMoment := range map[string]bool{"seen while waiting": false, "seen in the last read before a take": true} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(b *arena) {
				first := b.take(claimOf("m1"))
				restore, restored := b.mem.Backup(), make(chan struct{})
				lock := &scriptedLock{fedLock: fedLock{Lock: &b.mem}, take: b.mem.Take}
				lock.read = func(ctx context.Context) (lease.Record, error) {
					if lastMoment && b.clock.Now() <= lease.DefaultTTL {
						return b.mem.Read(ctx)
					}
					defer close(restored)
					lock.read = b.mem.Read
					b.take(claimOf("m2"))
					rec, _ := b.mem.Read(ctx)
					restore(1e9, false)
					return rec, first.Release(ctx, lease.Release{})
				}
				b.run("m3", b.elector("m3", func(c *lease.Config) { c.Lock = lock }), nil)
				<-restored
				b.wantBeginAfterTTL("m3") // for which m2 may work
			})
		})
	}
}

// m3's take gets no answer, and m3 sees m2's lease. Then the take reaches a restored store.
func TestALateTakeReachesTheRestoredStore(t *testing.T) {
	for name, raise := range map[string]int64{"revisions raised": 1e9, "the token of m2 is used again": -1} { // the restore takes a revision
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(b *arena) {
				restore, restored := b.mem.Backup(), make(chan struct{})
				lock := &scriptedLock{fedLock: fedLock{Lock: &b.mem}, read: b.mem.Read}
				lock.take = func(_ context.Context, free lease.Record, late lease.Claim) (lease.Held, error) {
					lock.read = func(ctx context.Context) (lease.Record, error) {
						defer close(restored)
						lock.read, lock.take = b.mem.Read, b.mem.Take
						_, err := b.mem.Take(ctx, free, claimOf("m2"))
						rec, _ := b.mem.Read(ctx)
						restore(raise, false)
						if _, lateErr := b.mem.Take(ctx, free, late); err != nil || lateErr != nil {
							b.t.Error(err, lateErr)
						}
						return rec, nil
					}
					return nil, context.DeadlineExceeded
				}
				b.run("m3", b.elector("m3", func(c *lease.Config) { c.Lock = lock }), nil)
				<-restored
				b.wantBeginAfterTTL("m3") // for which m2 may work
			})
		})
	}
}

// As above, but m3 sends a second take in between, and loses that race to m1. A take that was refused
// can arrive late, too: it may have been sent to several members.
func TestASecondTakeDoesNotHideALateOne(t *testing.T) {
	for name, answers := range map[string]struct{ first, second error }{
		"unanswered, then refused": {context.DeadlineExceeded, lease.ErrChanged},
		"both unanswered":          {context.DeadlineExceeded, context.DeadlineExceeded},
		"both refused":             {lease.ErrChanged, lease.ErrChanged},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(b *arena) {
				restore, restored := b.mem.Backup(), make(chan struct{})
				take := func(ctx context.Context, seen lease.Record, c lease.Claim) lease.Held {
					held, err := b.mem.Take(ctx, seen, c)
					if err != nil {
						b.t.Error(err)
					}
					return held
				}
				lock := &scriptedLock{fedLock: fedLock{Lock: &b.mem}, read: b.mem.Read}
				lock.take = func(ctx context.Context, free lease.Record, late lease.Claim) (lease.Held, error) {
					if err := take(ctx, free, claimOf("m2")).Release(ctx, lease.Release{}); err != nil {
						b.t.Error(err)
					}
					lock.take = func(ctx context.Context, released lease.Record, _ lease.Claim) (lease.Held, error) {
						defer close(restored)
						lock.take = b.mem.Take
						take(ctx, released, claimOf("m1"))
						restore(1e9, false)
						take(ctx, free, late)
						return nil, answers.second
					}
					return nil, answers.first
				}
				b.run("m3", b.elector("m3", func(c *lease.Config) { c.Lock = lock }), nil)
				<-restored
				b.wantBeginAfterTTL("m3") // for which m1 may work
			})
		})
	}
}

// Only the answer to m3's take shows the restore: other writes hide it from the next read.
func TestARestoreThatOnlyTheTakeNoticed(t *testing.T) {
	inBubble(t, func(b *arena) {
		restored := make(chan struct{})
		lock := &scriptedLock{fedLock: fedLock{Lock: &b.mem}, read: b.mem.Read}
		lock.take = func(ctx context.Context, free lease.Record, c lease.Claim) (lease.Held, error) {
			defer close(restored)
			lock.take = b.mem.Take
			_, err := b.mem.Take(ctx, free, c)
			return nil, cmp.Or(err, lease.ErrRestored)
		}
		m3 := b.elector("m3", func(c *lease.Config) { c.Lock, c.Wait = lock, new(time.Duration) }) // it waits all the same
		b.run("m3", m3, nil)
		<-restored
		synctest.Wait()
		if s, _ := m3.Status(); s.Err != nil {
			b.t.Errorf("the store counts as down: %v", s.Err)
		}
		b.wantBeginAfterTTL("m3") // for which a forgotten holder may work
	})
}

// scriptedLock is a lock whose reads and takes the test answers.
type scriptedLock struct {
	fedLock
	read func(context.Context) (lease.Record, error)
	take func(context.Context, lease.Record, lease.Claim) (lease.Held, error)
}

func (l *scriptedLock) Read(ctx context.Context) (lease.Record, error) { return l.read(ctx) }

func (l *scriptedLock) Take(ctx context.Context, seen lease.Record, c lease.Claim) (lease.Held, error) {
	return l.take(ctx, seen, c)
}
