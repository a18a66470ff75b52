package lease_test

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hactl/hactl/internal/lease"
)

// editedLock changes the records that are read, once edit is set.
type editedLock struct {
	lease.Lock
	edit atomic.Pointer[func(*lease.Record)]
}

func (l *editedLock) edited(rec lease.Record) lease.Record {
	if edit := l.edit.Load(); edit != nil {
		(*edit)(&rec)
	}
	return rec
}

func (l *editedLock) Read(ctx context.Context) (lease.Record, error) {
	rec, err := l.Lock.Read(ctx)
	return l.edited(rec), err
}

func (l *editedLock) Watch(ctx context.Context, after lease.Record) <-chan lease.Record {
	changes, out := l.Lock.Watch(ctx, after), make(chan lease.Record)
	go func() {
		defer close(out)
		for rec := range changes {
			select {
			case out <- l.edited(rec):
			case <-ctx.Done():
				return
			}
		}
	}()
	return out
}

// A record that is not of this very lease ends it, even while renewals succeed. The lease is not
// renewed after that, because the others would wait for it.
func TestTheRecordOfAnotherTermIsALoss(t *testing.T) {
	for name, edit := range map[string]func(*lease.Record){
		"another token":                   func(r *lease.Record) { r.Token++ },
		"another's claim, with our token": func(r *lease.Record) { r.ID = "other" },
		"our term, but released":          func(r *lease.Record) { r.Ended = true },
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(b *arena) {
				lock := &editedLock{Lock: &b.mem}
				_, res := b.run("m1", b.elector("m1", func(c *lease.Config) { c.Lock, c.Once = lock, true }), func(ctx context.Context, _ *lease.Term) error {
					<-ctx.Done()
					before, _ := b.mem.Read(b.ctx)
					time.Sleep(time.Second)
					b.mem.Pause() // any change wakes the holder
					time.Sleep(time.Second)
					if after, _ := b.mem.Read(b.ctx); after.Beat != before.Beat {
						t.Error("the lost term was renewed")
					}
					return nil
				})
				time.Sleep(5 * time.Second)
				lock.edit.Store(&edit)
				time.Sleep(3 * time.Second)
				if err := resultByNow(res); !errors.Is(err, lease.ErrLost) {
					t.Errorf("run: %v", err)
				}
			})
		})
	}
}

// Lead learns of a loss even if it is already stopping for another reason.
func TestALossDuringAPoliteStop(t *testing.T) {
	inBubble(t, func(b *arena) {
		stop, res := b.run("m1", b.elector("m1", nil), func(ctx context.Context, term *lease.Term) error {
			<-ctx.Done()
			select {
			case <-term.Lost():
			case <-time.After(10 * time.Second):
				t.Error("Lost is not closed")
			}
			return nil
		})
		time.Sleep(time.Second)
		stop()
		time.Sleep(time.Second)
		b.mem.Delete()
		b.wantResult(res, nil)
	})
}

// If the holder notices only shortly before the deadline that no renewal was answered, lead
// still gets half of StopTime to stop.
func TestLeadHasTimeToStopAfterALateNotice(t *testing.T) {
	inBubble(t, func(b *arena) {
		clock := thawed{b.clock, new(atomic.Int64)}
		lock := &deafLock{Memory: &b.mem}
		_, res := b.run("m1", b.elector("m1", func(c *lease.Config) { c.Lock, c.Clock, c.Once = lock, clock, true }), func(ctx context.Context, _ *lease.Term) error {
			<-ctx.Done()
			time.Sleep(lease.DefaultStopTime/2 - 50*time.Millisecond)
			return nil
		})
		time.Sleep(10100 * time.Millisecond)
		lock.deaf.Store(true)                              // the last renewal, sent at 10 s, is valid until 13 s
		clock.frozen.Store(int64(2500 * time.Millisecond)) // the next timer fires at 12.9 s
		if err := <-res; !errors.Is(err, lease.ErrLost) || errors.Is(err, lease.ErrStuck) {
			t.Errorf("run: %v", err)
		}
	})
}

// A holder that was frozen does not make up for the renewals that it missed.
func TestMissedRenewalsAreNotMadeUpFor(t *testing.T) {
	inBubble(t, func(b *arena) {
		clock := thawed{b.clock, new(atomic.Int64)}
		b.run("m1", b.elector("m1", func(c *lease.Config) { c.Clock = clock }), nil)
		time.Sleep(10100 * time.Millisecond)
		before, _ := b.mem.Read(b.ctx)
		clock.frozen.Store(int64(1600 * time.Millisecond)) // four renewals
		time.Sleep(time.Second)
		after, _ := b.mem.Read(b.ctx)
		if writes := after.Rev - before.Rev; writes < 2 || writes > 4 {
			t.Errorf("%d renewals in a second after the freeze, want one each 400ms and one more", writes)
		}
		b.wantDiary("m1 begins")
	})
}

// A candidate that handed over may take the lock again after twice YieldFor, or as soon as
// another candidate has had it.
func TestHowLongAHandOverCounts(t *testing.T) {
	inBubble(t, func(b *arena) {
		var begins []time.Duration
		b.run("m1", b.elector("m1", func(c *lease.Config) { c.YieldFor = time.Minute }), func(ctx context.Context, _ *lease.Term) error {
			if begins = append(begins, b.clock.Now()); len(begins) == 1 {
				return lease.ErrYield
			}
			<-ctx.Done()
			return nil
		})
		time.Sleep(3 * time.Minute)
		synctest.Wait()
		if want := []time.Duration{0, 2 * time.Minute}; !slices.Equal(begins, want) {
			t.Errorf("nobody else took the lock: m1 began at %v, want %v", begins, want)
		}
		stop2, _ := b.run("m2", b.elector("m2", nil), nil)
		synctest.Wait()
		b.mem.Move("m2")
		time.Sleep(5 * time.Second)
		stop2()
		synctest.Wait()
		b.wantDiary("m1 begins", "m1 ends", "m1 begins", "m1 ends", "m2 begins", "m2 ends", "m1 begins")
	})
}

// With Config.Wait, a renewal that an earlier Run saw does not show that the holder is alive.
func TestWaitIgnoresRenewalsBeforeTheCampaign(t *testing.T) {
	inBubble(t, func(b *arena) {
		lock := &deafLock{Memory: &b.mem}
		b.run("m1", b.elector("m1", func(c *lease.Config) { c.Lock, c.Once = lock, true }), unconfirmed)
		synctest.Wait()
		var wait time.Duration
		m2 := b.elector("m2", func(c *lease.Config) { c.Wait = &wait })
		if _, res := b.run("m2", m2, nil); !errors.Is(<-res, lease.ErrNotTaken) {
			t.Error("taken from a living holder")
		}
		lock.deaf.Store(true)
		b.run("m2", m2, nil)
		time.Sleep(5 * time.Second)
		b.wantDiary("m1 begins", "m1 ends", "m2 begins")
	})
}

// silentLock is a lock whose watch hangs.
type silentLock struct{ lease.Lock }

func (silentLock) Watch(ctx context.Context, _ lease.Record) <-chan lease.Record {
	out := make(chan lease.Record)
	context.AfterFunc(ctx, func() { close(out) })
	return out
}

// If no renewal arrives, the watch may hang, so the candidate reads the record after three
// renewals' time.
func TestACandidateWithoutAWatchReads(t *testing.T) {
	inBubble(t, func(b *arena) {
		stop1, _ := b.run("m1", b.elector("m1", nil), nil)
		synctest.Wait()
		b.run("m2", b.elector("m2", func(c *lease.Config) { c.Lock = silentLock{&b.mem} }), nil)
		time.Sleep(10 * time.Second)
		stop1()
		time.Sleep(1200 * time.Millisecond)
		synctest.Wait()
		b.wantDiary("m1 begins", "m1 ends", "m2 begins")
	})
}
