package vip

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/hactl/hactl/internal/base/latest"
	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/lease"
	"github.com/hactl/hactl/internal/vip/link"
)

// A lease is taken before it expires if three signs agree: its address has left silentAfter pings in a row
// unanswered, and also one question by ARP or neighbour discovery, and a renewal is overdue. The holder's
// kernel answers, so a busy master or a slow disk gives only the last sign. A firewall does not give the
// second one, so a holder that its neighbours still reach keeps the address.
const (
	pingEvery    = 100 * time.Millisecond
	silentAfter  = 3
	renewalSlack = 100 * time.Millisecond
	overdueAfter = renewEvery + renewalSlack
	// askEvery is the least number of pings from one question to the next.
	askEvery = int(link.Pause/pingEvery) + 1
)

// round is one ping, and the question that may go with it.
type round struct {
	token, beat    int64 // of the lease at that time
	pinged         bool  // the ping was answered
	asked, claimed bool  // there was a question; it was answered
}

// observations is what a candidate has heard of the address during another master's lease.
type observations struct {
	token, beat int64
	heard       bool // the address has answered a ping during this lease
	missed      int  // pings since the last answer
	unclaimed   bool // a question since then had no answer
	rest        int  // pings before the next question may be asked
}

// after adds a round.
func (h observations) after(r round) observations {
	if r.token != h.token || r.pinged {
		h = observations{token: r.token, heard: r.pinged, rest: h.rest}
	}
	if !r.pinged {
		h.missed++
	}
	if h.missed > askEvery && r.beat != h.beat {
		// If the address was claimed, the holder lives, and something filters pings. If not, this may be a dead
		// holder's last renewal, which has waited for an election, so the question is asked again.
		h.heard, h.unclaimed = h.heard && h.unclaimed, false
	}
	if r.asked {
		h.unclaimed, h.rest = !r.claimed && !r.pinged, askEvery
	}
	h.beat, h.rest = r.beat, max(0, h.rest-1)
	return h
}

// asks reports whether a question goes with the next ping, which may be the last one that silence needs.
func (h observations) asks() bool {
	return h.heard && h.missed >= silentAfter-1 && !h.unclaimed && h.rest == 0
}

// silent returns the lease's token if its address has stopped answering, else 0.
func (h observations) silent() int64 {
	if h.heard && h.missed >= silentAfter && h.unclaimed {
		return h.token
	}
	return 0
}

// witness keeps k.silent up to date until ctx ends.
func (k *Keeper) witness(ctx context.Context) {
	var h observations
	// The first ping makes the kernel resolve the address. The holder should not have to answer that in the
	// second of its first announcement.
	wait := link.Pause
	for range sleep.Rounds(ctx, pingEvery) {
		k.awaitOthersLease(ctx)
		if !sleep.For(ctx, wait) {
			return
		}
		h, wait = observations{rest: h.rest}, 0
		if err := k.listen(ctx, &h); err != nil {
			k.cfg.Logger.Debug("the holder cannot be heard", "err", err)
			sleep.For(ctx, retryAfter)
		}
	}
}

// listen pings the first address while another master has the lease.
func (k *Keeper) listen(ctx context.Context, h *observations) error {
	defer k.silent.Set(0)
	defer k.holderResponds.Store(false)
	l, err := k.cfg.Places[0].Find()
	if err != nil {
		return err
	}
	pinger, err := l.Pinger(ctx)
	if err != nil {
		return err
	}
	defer pinger.Close()
	for rec := k.othersLease(); rec.Token != 0 && ctx.Err() == nil; rec = k.othersLease() {
		r := round{token: rec.Token, beat: rec.Beat, asked: h.asks()}
		var both errgroup.Group
		both.Go(func() (err error) { r.pinged, err = pinger.Ping(pingEvery); return err })
		if r.asked {
			both.Go(func() (err error) { r.claimed, err = claimed(l); return err })
		}
		if err := both.Wait(); err != nil {
			return err
		}
		*h = h.after(r)
		k.holderResponds.Store(h.heard && h.missed < silentAfter)
		if old, _ := k.silent.Get(); old != h.silent() {
			k.silent.Set(h.silent())
		}
	}
	return nil
}

// claimed asks the neighbours once whether one of them has the address.
func claimed(l link.Link) (bool, error) {
	n, err := l.Neighbours()
	if err != nil {
		return false, err
	}
	defer func() { go n.Close() }() // closing a packet socket takes tens of milliseconds
	owner, err := n.Ask(pingEvery)
	return owner != nil, err
}

// awaitOthersLease returns when another master has the lease, or ctx has ended.
func (k *Keeper) awaitOthersLease(ctx context.Context) {
	for _, changed := k.elector.Status(); k.othersLease().Token == 0; _, changed = k.elector.Status() {
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

// othersLease returns the record of the lease that this master waits for. Its token is 0 if there is none.
func (k *Keeper) othersLease() lease.Record {
	if s, _ := k.elector.Status(); s.Role == lease.Waiting && !released(s.Record) {
		return s.Record
	}
	return lease.Record{}
}

// fallenSilent is the reason in a record that earlyLock has made up.
const fallenSilent = "the holder has fallen silent"

// released reports whether the store says that the lease has ended. The witness goes on while only earlyLock
// says so, because the take may fail.
func released(rec lease.Record) bool { return rec.Ended && rec.Reason != fallenSilent }

// earlyLock shows the elector a lease whose holder has fallen silent as if it had been handed to this
// master. The take that follows fails, as every take does, if there was a renewal after all.
type earlyLock struct {
	lease.Lock
	me     string
	silent *latest.Value[int64]
	log    *slog.Logger

	mu   sync.Mutex
	last lease.Record
	due  time.Time // when a renewal after last is overdue; the elector begins a new watch more often than that
}

// Read implements lease.Lock. If the store is slow, the holder's renewals are waiting, too, so their time
// begins anew.
func (l *earlyLock) Read(ctx context.Context) (lease.Record, error) {
	began := time.Now()
	rec, err := l.Lock.Read(ctx)
	if err != nil || time.Since(began) >= renewEvery/2 {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.due = time.Now().Add(overdueAfter)
	}
	return rec, err
}

// overdue returns a channel that fires when a renewal after rec is overdue.
func (l *earlyLock) overdue(rec lease.Record) <-chan time.Time {
	l.mu.Lock()
	defer l.mu.Unlock()
	if rec.Token != l.last.Token || rec.Beat != l.last.Beat || rec.Nonce != l.last.Nonce {
		l.last, l.due = rec, time.Now().Add(overdueAfter)
	}
	return time.After(time.Until(l.due))
}

// Watch implements lease.Lock.
func (l *earlyLock) Watch(ctx context.Context, rec lease.Record) <-chan lease.Record {
	in, out := l.Lock.Watch(ctx, rec), make(chan lease.Record)
	go func() {
		defer close(out)
		due := l.overdue(rec) // nil: a renewal is overdue
		for {
			silent, changed := l.silent.Get()
			if due == nil && silent != 0 && silent == rec.Token && !rec.Ended && rec.Order == 0 {
				l.log.Warn(fallenSilent, "holder", rec.Holder, "token", rec.Token)
				rec.Ended, rec.Next, rec.Reason = true, l.me, fallenSilent
			} else {
				var open bool
				select {
				case rec, open = <-in:
					if !open {
						return
					}
					due = l.overdue(rec)
				case <-due:
					due = nil
					continue
				case <-changed:
					continue
				}
			}
			select {
			case out <- rec:
			case <-ctx.Done():
				return
			}
		}
	}()
	return out
}
