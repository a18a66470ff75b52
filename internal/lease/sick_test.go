package lease_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/lease"
)

var errSick = errors.New("the store is sick")

// sickStore is a lock whose renewals fail at once, and its reads, too, if readsFail is set.
type sickStore struct {
	lease.Lock
	reads, renewals atomic.Int64
	readsFail       bool
}

func (s *sickStore) Read(ctx context.Context) (lease.Record, error) {
	s.reads.Add(1)
	if s.readsFail {
		return lease.Record{}, errSick
	}
	return s.Lock.Read(ctx)
}

func (s *sickStore) Take(ctx context.Context, seen lease.Record, c lease.Claim) (lease.Held, error) {
	held, err := s.Lock.Take(ctx, seen, c)
	return hookedHeld{held, s.renewal}, err
}

func (s *sickStore) renewal(lease.Held, time.Duration) func(context.Context) error {
	return func(context.Context) error {
		s.renewals.Add(1)
		return errSick
	}
}

// An elector pauses after each error of the store.
func TestSickStoreIsNotHammered(t *testing.T) {
	inBubble(t, func(b *arena) {
		sick := &sickStore{Lock: &b.mem, readsFail: true}
		b.run("m1", b.elector("m1", func(c *lease.Config) { c.Lock = sick }), nil)
		time.Sleep(100 * time.Second)
		if n := sick.reads.Load(); n > 300 || n < 30 {
			t.Errorf("%d reads in 100 s", n)
		}
	})
}

// Only an answered renewal extends a lease. Here reads and watches always succeed, and renewals
// never do.
func TestReadsDoNotExtendTheTerm(t *testing.T) {
	inBubble(t, func(b *arena) {
		sick := &sickStore{Lock: &b.mem}
		e := b.elector("m1", func(c *lease.Config) { c.Lock, c.Once = sick, true })
		began := time.Now()
		_, result := b.run("m1", e, nil)
		b.wantResult(result, lease.ErrLost)
		if took := time.Since(began); took > e.Config().TTL || took < e.Config().TTL/2 {
			t.Errorf("the term lasted for %v without a renewal, of a TTL of %v", took, e.Config().TTL)
		}
		if sick.renewals.Load() < 3 {
			t.Errorf("%d renewals were tried", sick.renewals.Load())
		}
	})
}

// slowTake is a lock whose first take is answered late, as if the party had been frozen.
type slowTake struct {
	lease.Lock
	late time.Duration
}

func (s *slowTake) Take(ctx context.Context, seen lease.Record, c lease.Claim) (lease.Held, error) {
	held, err := s.Lock.Take(ctx, seen, c)
	time.Sleep(s.late)
	s.late = 0
	return held, err
}

// If the answer to a take comes so late that there would be no time to stop the work, the work
// is not started: the lock is released and taken again.
func TestALockThatWasTakenTooLateIsNotUsed(t *testing.T) {
	inBubble(t, func(b *arena) {
		lock := &slowTake{Lock: &b.mem, late: lease.DefaultTTL - lease.DefaultStopTime}
		b.run("m1", b.elector("m1", func(c *lease.Config) { c.Lock = lock }), nil)
		time.Sleep(lease.DefaultTTL)
		b.wantDiary("m1 begins")
		time.Sleep(time.Minute)
		b.wantDiary("m1 begins")
	})
}
