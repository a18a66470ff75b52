package vip

import (
	"context"
	"time"

	"github.com/hactl/hactl/internal/lease"
	"github.com/hactl/hactl/internal/vip/link"
)

const (
	renewEvery = 250 * time.Millisecond
	// holdFor is how long the addresses stay after an answered renewal was sent. The lease lasts longer,
	// so after a short stall of etcd they return to the same master, whose connections continue.
	holdFor = 1500 * time.Millisecond
	// abandonMost is how much longer they stay, so that the balancer can reset their connections.
	abandonMost = 200 * time.Millisecond
	// putEvery is how often their lifetime is renewed. The shortest lifetime is a second.
	putEvery = 400 * time.Millisecond
	// The pause between announcements doubles from the first to the last. They never end, because a
	// bond may change its port, and a neighbour may have been cut off.
	firstAnnounce, lastAnnounce = 50 * time.Millisecond, 2 * time.Second
)

// remaining is how long a holder may still have the addresses.
func remaining(s lease.Status, now time.Duration) time.Duration { return s.Renewed + holdFor - now }

// hold has the addresses for one lease.
func (k *Keeper) hold(ctx context.Context, term *lease.Term) error {
	leased, end := context.WithCancel(context.WithoutCancel(ctx)) // outlives ctx during a hand-over
	defer end()
	go func() {
		select {
		case <-term.Lost():
			end()
		case <-leased.Done():
		}
	}()
	keeping, stop := context.WithCancel(leased)
	defer stop()
	kept := make(chan error, 1)
	go func() {
		err := k.keep(keeping)
		k.removeAll()
		stop()
		kept <- err
	}()

	worsens := k.worsens.Next()
	failed := k.hooks.take(ctx, term.Token())
	if failed == nil {
		select {
		case <-ctx.Done():
			k.vacate(leased)
		case <-worsens:
			failed = &lease.Yield{Reason: ErrLossy.Error()}
			k.vacate(leased)
		case <-keeping.Done():
		}
	}
	stop()
	if err := <-kept; err != nil {
		failed = err
	}

	// The next holder's hook should come after this one, but a lost lease cannot wait for it.
	go func() { k.hooks.release(context.WithoutCancel(ctx)); end() }()
	<-leased.Done()
	if ctx.Err() != nil {
		return nil
	}
	return failed
}

// vacate ends the connections to the addresses. New clients are held back until the lease ends.
func (k *Keeper) vacate(leased context.Context) {
	if err := k.cfg.Balancer.Vacate(leased); err != nil && leased.Err() == nil {
		k.cfg.Logger.Warn("connections to the virtual IP will break", "err", err)
	}
}

// abandon must come before the addresses go. Afterwards no reset can be sent, and watches would hang.
func (k *Keeper) abandon(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, abandonMost)
	defer cancel()
	if err := k.cfg.Balancer.Abandon(ctx); err != nil {
		k.cfg.Logger.Warn("connections to the virtual IP may hang", "err", err)
	}
}

// keep has the addresses on their interfaces whenever renewals are answered, until ctx ends.
func (k *Keeper) keep(ctx context.Context) error {
	all := make([]placement, len(k.cfg.Places))
	for ctx.Err() == nil {
		changed := k.changes.Next()
		s, renewed := k.elector.Status()
		left, wait := remaining(s, lease.Boottime{}.Now()), putEvery
		if left > 0 {
			renewed, wait = nil, min(wait, left)
		} else if all[0].pause != 0 {
			k.abandon(ctx)
		}
		for i, p := range k.cfg.Places {
			next, err := k.place(p, &all[i], left)
			if err != nil {
				return err
			}
			wait = min(wait, next)
		}
		select {
		case <-ctx.Done():
		case <-changed:
		case <-renewed:
		case <-time.After(wait):
		}
	}
	return nil
}

// placement is when an address is next renewed and announced.
type placement struct {
	put, announce time.Time
	pause         time.Duration // between announcements; 0: the address is not there
}

// place makes one address stay for left, or removes it. It returns when it should be called again.
func (k *Keeper) place(p link.Place, at *placement, left time.Duration) (time.Duration, error) {
	l, err := p.Find()
	if err != nil || left <= 0 {
		if at.pause != 0 {
			k.cfg.Logger.Warn("the virtual IP is removed for now", "address", p.Address, "quorum", left > 0, "err", err)
		}
		*at = placement{}
		return putEvery, link.Remove(p.Address)
	}
	now := time.Now()
	if !l.Has || at.pause == 0 {
		k.cfg.Logger.Info("the virtual IP is added", "address", p.Address, "interface", l.Name)
		*at = placement{pause: firstAnnounce}
	}
	if !now.Before(at.put) {
		if err := l.Put(left); err != nil {
			if _, gone := p.Find(); gone != nil { // the interface has just changed
				return 0, nil
			}
			return 0, err
		}
		at.put = now.Add(putEvery)
	}
	if !now.Before(at.announce) {
		if err := k.announce(l); err != nil {
			k.cfg.Logger.Warn("the virtual IP was not announced", "address", p.Address, "err", err)
		}
		at.announce, at.pause = now.Add(at.pause), min(2*at.pause, lastAnnounce)
	}
	return min(time.Until(at.put), time.Until(at.announce)), nil
}

func (k *Keeper) announce(l link.Link) error {
	if k.routed() {
		return nil
	}
	n, err := l.Neighbours()
	if err != nil {
		return err
	}
	defer func() { go n.Close() }() // closing a packet socket takes tens of milliseconds
	return n.Announce()
}

func (k *Keeper) removeAll() {
	for _, p := range k.cfg.Places {
		if err := link.Remove(p.Address); err != nil {
			k.cfg.Logger.Error("the virtual IP stays until its lifetime ends", "err", err)
		}
	}
}
