package vip

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hactl/hactl/internal/base/logging"
	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/lease"
	"github.com/hactl/hactl/test/leasetest"
	"github.com/hactl/hactl/test/must"
)

// hesitant is a lock that calls a function before each read and each take.
type hesitant struct {
	leasetest.Memory
	read, take func()
}

func (h *hesitant) Read(ctx context.Context) (lease.Record, error) {
	h.read()
	return h.Memory.Read(ctx)
}

func (h *hesitant) Take(ctx context.Context, seen lease.Record, c lease.Claim) (lease.Held, error) {
	h.take()
	return h.Memory.Take(ctx, seen, c)
}

// takenAfter returns when a candidate takes the lease of a holder that has just renewed it, and whose address is silent
// from silentAt on. prepare gets a function that renews it once more.
func takenAfter(t *testing.T, silentAt time.Duration, prepare func(lock *hesitant, renew func())) (after time.Duration) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		lock, k, began := &hesitant{read: func() {}, take: func() {}}, &Keeper{}, time.Now()
		held := must.Get(lock.Take(ctx, must.Get(lock.Read(ctx))(t), lease.Claim{ID: "1", Holder: "m1", TTL: lease.DefaultTTL}))(t)
		prepare(lock, func() { _ = held.Renewal(0)(ctx) })
		k.elector = must.Get(lease.New(lease.Config{
			Lock: &earlyLock{Lock: lock, me: "m2", silent: &k.silent, log: logging.Discard()}, Holder: "m2", RenewEvery: renewEvery, Clock: bubbleClock{began},
		}))(t)
		go func() { // as listen, after which the next witness would never hear this holder
			defer k.silent.Set(0)
			for sleep.For(ctx, silentAt); k.othersLease().Token != 0 && ctx.Err() == nil; sleep.For(ctx, pingEvery) {
				k.silent.Set(held.Token())
			}
		}()
		must.Do(t, k.elector.Run(ctx, func(context.Context, *lease.Term) error { after = time.Since(began); return nil }))
	})
	return after
}

type bubbleClock struct{ zero time.Time }

func (c bubbleClock) Now() time.Duration { return time.Since(c.zero) }

func (c bubbleClock) At(t time.Duration) (<-chan struct{}, func()) {
	fired := make(chan struct{})
	timer := time.AfterFunc(t-c.Now(), func() { close(fired) })
	return fired, func() { timer.Stop() }
}

// The dead holder's last renewal is committed with the election, for which the first take waits.
func TestAFailedTakeIsRepeated(t *testing.T) {
	const election = 200 * time.Millisecond
	after := takenAfter(t, silentAfter*pingEvery, func(lock *hesitant, renew func()) {
		lock.take = func() {
			sleep.For(context.Background(), election)
			renew()
			lock.take = func() {}
		}
	})
	if least := 2*overdueAfter + election; after < least || after > least+pingEvery {
		t.Errorf("taken after %v, want about %v", after, least)
	}
}

// By then, each of the elector's watches is shorter than overdueAfter.
func TestALateSilenceCounts(t *testing.T) {
	const silentAt = 1600 * time.Millisecond
	if after := takenAfter(t, silentAt, func(*hesitant, func()) {}); after < silentAt || after > silentAt+pingEvery {
		t.Errorf("taken after %v, want about %v", after, silentAt)
	}
}

// The holder has removed the address during the stall. Its renewals return a moment after the candidate's read.
func TestAStallOfTheStoreMovesNoLease(t *testing.T) {
	after := takenAfter(t, holdFor+silentAfter*pingEvery, func(lock *hesitant, renew func()) {
		began := time.Now()
		lock.read = func() {
			if time.Since(began) == 0 {
				return
			}
			lock.read = func() {}
			sleep.For(context.Background(), 2200*time.Millisecond-time.Since(began))
			for i := range 40 {
				time.AfterFunc(pingEvery+time.Duration(i)*renewEvery, renew)
			}
		}
	})
	if after != 0 {
		t.Errorf("taken after %v", after)
	}
}
