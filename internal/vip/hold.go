package vip

import (
	"context"
	"sync"
	"time"

	"github.com/hactl/hactl/internal/lease"
	"github.com/hactl/hactl/internal/vip/link"
)

const (
	renewEvery = 250 * time.Millisecond
	// holdFor is how long the addresses stay after an answered renewal was sent. The lease lasts longer,
	// so after a short stall of etcd they return to the same master, whose connections continue.
	holdFor = 1500 * time.Millisecond
	// maxAbandonTime is how much longer they stay, so that the balancer can reset their connections.
	maxAbandonTime = 200 * time.Millisecond
	// putEvery is the shortest pause between two renewals of their lifetime. The shortest lifetime is a second.
	putEvery = 400 * time.Millisecond
	// The pause between two runs of the hook take doubles from the first to the last. They never end, because
	// another master's hook may reach the cloud at any time: a master that has crashed releases when it is back.
	firstRetake, lastRetake = 2 * time.Second, 30 * time.Second
)

// timing has the times that depend on whether another master could take over.
type timing struct {
	ttl, renewEvery, holdFor time.Duration
	checkEvery               time.Duration
	minGrace                 time.Duration // for any failed check
}

var (
	defaultTiming = timing{ttl: lease.DefaultTTL, renewEvery: renewEvery, holdFor: holdFor, checkEvery: checkEvery}
	// singleMasterTiming is for the only master, whose clients would have no address while it is slow. It renews
	// within holdFor, or a master that joins would take its address for a foreign machine's.
	singleMasterTiming = timing{ttl: 15 * time.Second, renewEvery: time.Second, holdFor: 10 * time.Second, checkEvery: time.Second, minGrace: 30 * time.Second}
)

// remaining is how long a holder may still have the addresses.
func (p timing) remaining(s lease.Status, now time.Duration) time.Duration {
	return s.Renewed + p.holdFor - now
}

// mayAnnounce reports whether the holder knows that nobody has taken the lease early. Otherwise it would win the
// neighbours back from its successor. The time counts from the answer, or a slow store would allow no announcement.
func (p timing) mayAnnounce(s lease.Status, now time.Duration) bool {
	return now < s.Renewed+s.Took+p.renewEvery+renewalSlack
}

// putPause returns when to renew a lifetime of left. The only master's is long, and each renewal wakes every
// process that follows the machine's addresses.
func putPause(left time.Duration) time.Duration { return max(putEvery, left/4) }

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
	kept, announced := make(chan error, 1), k.announced.Next()
	go func() {
		err := k.keep(keeping)
		if lost := leased.Err() != nil; lost && k.placements[0].there {
			k.abandon(context.WithoutCancel(ctx), true)
		}
		k.removeAll()
		stop()
		kept <- err
	}()

	worsens, removed := k.becameLossy.Next(), make(chan struct{})
	failed := k.hooks.take(ctx, term.Token(), false)
	if failed == nil {
		holding, enough := context.WithCancel(keeping)
		var chores sync.WaitGroup
		chores.Go(func() { k.retake(holding, term.Token()) })
		if !k.cfg.SingleMaster {
			chores.Go(func() { k.tendClients(holding, term.Token(), announced) })
		}
		endConnections := k.vacate
		select {
		case <-ctx.Done():
		case <-worsens:
			failed, endConnections = &lease.Yield{Reason: ErrLossy.Error()}, k.reset
		case <-keeping.Done():
		}
		enough()
		chores.Wait()
		if keeping.Err() == nil {
			k.forwardSYNs(removed)
			endConnections(leased)
		}
	}
	stop()
	if err := <-kept; err != nil {
		failed = err
	}
	close(removed)

	// The next holder's hook should come after this one, but a lost lease cannot wait for it.
	go func() { k.hooks.release(context.WithoutCancel(ctx)); end() }()
	<-leased.Done()
	if ctx.Err() != nil {
		return nil
	}
	return failed
}

// retake repeats the hook take until ctx ends. A failure does not end the lease: the route is most likely
// still right, and a cloud that refuses this master would refuse the next one, too.
func (k *Keeper) retake(ctx context.Context, token int64) {
	defer k.retaken.Set(nil)
	for pause := firstRetake; k.routed() && k.cfg.Hooks.Repeat; pause = min(2*pause, lastRetake) {
		select {
		case <-ctx.Done():
			return
		case <-k.returned.Next():
			pause = firstRetake / 2
		case <-time.After(pause):
		}
		if s, _ := k.elector.Status(); k.remaining(s, lease.Boottime{}.Now()) <= 0 {
			continue // another master may be about to take it
		}
		err := k.hooks.take(ctx, token, true)
		if ctx.Err() != nil {
			return
		}
		if old, _ := k.retaken.Get(); err != nil && old == nil {
			k.cfg.Logger.Warn("the virtual IP may be routed elsewhere", "err", err)
		}
		k.retaken.Set(err)
	}
}

// forwardSYNs keeps the SYNs that the balancer ignores from now on, and passes them to the successor after removed is closed.
// Otherwise their clients would wait for a second.
func (k *Keeper) forwardSYNs(removed <-chan struct{}) {
	if k.routed() || k.cfg.SingleMaster { // nobody would announce the addresses
		return
	}
	for _, p := range k.cfg.Places {
		var forward func() error
		l, err := p.Find()
		if err == nil {
			forward, err = l.KeepSYNs()
		}
		k.forwarding.Go(func() {
			<-removed
			if err == nil {
				err = forward()
			}
			if err != nil {
				k.cfg.Logger.Warn("new clients of the virtual IP may wait for a second", "err", err)
			}
		})
	}
}

// vacate ends the connections to the addresses. New clients are held back until the lease ends.
func (k *Keeper) vacate(leased context.Context) {
	if err := k.cfg.Balancer.Vacate(leased); err != nil && leased.Err() == nil {
		k.cfg.Logger.Warn("connections to the virtual IP will break", "err", err)
	}
}

// reset replaces vacate on a lossy link, where a pause between requests would take seconds to find.
func (k *Keeper) reset(leased context.Context) {
	k.abandon(leased, true)
	if k.routed() { // clients come here until the hooks have run
		k.vacate(leased)
	}
}

// abandon must come before the addresses go. Afterwards no reset can be sent, and watches would hang.
func (k *Keeper) abandon(ctx context.Context, lost bool) {
	ctx, cancel := context.WithTimeout(ctx, maxAbandonTime)
	defer cancel()
	if err := k.cfg.Balancer.Abandon(ctx, lost); err != nil {
		k.cfg.Logger.Warn("connections to the virtual IP may hang", "err", err)
	}
}

// keep has the addresses on their interfaces whenever renewals are answered, until ctx ends.
func (k *Keeper) keep(ctx context.Context) error {
	all, returned := k.placements, k.returned.Next()
	for i := range all {
		all[i].there = false
	}
	for ctx.Err() == nil {
		changed := k.changes.Next()
		s, renewed := k.elector.Status()
		now := lease.Boottime{}.Now()
		left, certain, wait := k.remaining(s, now), k.mayAnnounce(s, now), putEvery
		if left > 0 {
			wait = left
		} else if all[0].there {
			k.abandon(ctx, false)
		}
		if left > 0 && certain { // nothing waits for a renewal
			renewed = nil
		}
		for i, p := range k.cfg.Places {
			next, err := k.place(p, &all[i], left, certain)
			if err != nil {
				return err
			}
			wait = min(wait, next)
		}
		select {
		case <-ctx.Done():
		case <-changed:
		case <-renewed:
		case <-returned: // its neighbours may have been cut off when the addresses were announced
			returned = k.returned.Next()
			for i := range all {
				all[i].announced = 0
			}
		case <-time.After(wait):
		}
	}
	return nil
}

// placement is when an address is next renewed and announced. The pause between announcements also holds
// if the address goes and comes back.
type placement struct {
	there         bool
	put, announce time.Time
	announced     int // how often since the neighbours may have another master for it
}

// place makes one address stay for left, or removes it. It returns when it should be called again.
func (k *Keeper) place(p link.Place, at *placement, left time.Duration, mayAnnounce bool) (time.Duration, error) {
	l, err := p.Find()
	if err != nil || left <= 0 {
		if at.there {
			k.cfg.Logger.Warn("the virtual IP is removed for now", "address", p.Address, "quorum", left > 0, "err", err)
		}
		at.there = false
		return putEvery, link.Remove(p.Address)
	}
	now := time.Now()
	if !l.Has || !at.there {
		k.cfg.Logger.Info("the virtual IP is added", "address", p.Address, "interface", l.Name)
		*at = placement{there: true, announce: at.announce}
	}
	if !now.Before(at.put) {
		if err := l.Put(left); err != nil {
			if _, gone := p.Find(); gone != nil { // the interface has just changed
				return 0, nil
			}
			return 0, err
		}
		at.put = now.Add(putPause(left))
	}
	if !mayAnnounce {
		return time.Until(at.put), nil
	}
	if !now.Before(at.announce) {
		if err := k.announce(l, at.announced); err != nil {
			k.cfg.Logger.Warn("the virtual IP was not announced", "address", p.Address, "err", err)
		}
		at.announce, at.announced = time.Now().Add(link.Pause), at.announced+1
		if p == k.cfg.Places[len(k.cfg.Places)-1] {
			k.announced.Notify()
		}
	}
	return min(time.Until(at.put), time.Until(at.announce)), nil
}

func (k *Keeper) announce(l link.Link, before int) error {
	if k.routed() {
		return nil
	}
	n, err := l.Neighbours()
	if err != nil {
		return err
	}
	defer func() { go n.Close() }() // closing a packet socket takes tens of milliseconds
	return n.Announce(before)
}

func (k *Keeper) removeAll() {
	for _, p := range k.cfg.Places {
		if err := link.Remove(p.Address); err != nil {
			k.cfg.Logger.Error("the virtual IP stays until its lifetime ends", "err", err)
		}
	}
}
