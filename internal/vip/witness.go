package vip

import (
	"context"
	"log/slog"
	"net"
	"time"

	"github.com/hactl/hactl/internal/base/latest"
	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/lease"
)

// A lease is taken before it expires if two independent signs agree: its address has left silentAfter
// questions in a row unanswered, and a renewal is overdue. The holder's kernel answers the questions,
// so a busy master or a slow disk gives only the second sign, and a filter for ARP only the first.
const (
	askEvery     = 100 * time.Millisecond
	silentAfter  = 3
	overdueAfter = renewEvery + 100*time.Millisecond
	// After tiredAfter unanswered questions there is only one a second, since they go to all machines.
	tiredAfter = 10
)

// hearing is what a candidate has heard of the address during another master's lease.
type hearing struct {
	token  int64
	heard  bool             // the address has answered during this lease
	from   net.HardwareAddr // the answer to the last question
	missed int              // questions since the last answer
}

// after adds the answer to a question that was asked during the lease with that token.
func (h hearing) after(token int64, from net.HardwareAddr) hearing {
	if token != h.token {
		h = hearing{token: token}
	}
	if from != nil {
		return hearing{token: token, heard: true, from: from}
	}
	h.from, h.missed = nil, h.missed+1
	return h
}

// silent returns the lease's token if its address has stopped answering, else 0.
func (h hearing) silent() int64 {
	if h.heard && h.missed >= silentAfter {
		return h.token
	}
	return 0
}

// witness keeps k.silent up to date until ctx ends.
func (k *Keeper) witness(ctx context.Context) {
	for ok := true; ok; ok = sleep.For(ctx, askEvery) {
		if k.othersLease() == 0 {
			continue
		}
		if err := k.listen(ctx); err != nil {
			k.cfg.Logger.Debug("the holder cannot be heard", "err", err)
			sleep.For(ctx, retryAfter)
		}
	}
}

// listen asks for the first address while another master has the lease.
func (k *Keeper) listen(ctx context.Context) error {
	defer k.silent.Set(0)
	defer k.hears.Store(false)
	l, err := k.cfg.Places[0].Find()
	if err != nil {
		return err
	}
	n, err := l.Neighbours()
	if err != nil {
		return err
	}
	defer n.Close()
	var h hearing
	for token := k.othersLease(); token != 0 && ctx.Err() == nil; token = k.othersLease() {
		wait := askEvery
		if h.token == token && h.missed >= tiredAfter {
			wait = time.Second
		}
		from, err := n.Ask(h.from, wait)
		if err != nil {
			return err
		}
		h = h.after(token, from)
		k.hears.Store(h.heard && h.silent() == 0)
		if old, _ := k.silent.Get(); old != h.silent() {
			k.silent.Set(h.silent())
		}
	}
	return nil
}

// othersLease returns the token of the lease that this master waits for, or 0.
func (k *Keeper) othersLease() int64 {
	if s, _ := k.elector.Status(); s.Role == lease.Waiting && !s.Record.Ended {
		return s.Record.Token
	}
	return 0
}

// earlyLock shows the elector a lease whose holder has fallen silent as if it had been handed to this
// master. The take that follows fails, as every take does, if there was a renewal after all.
type earlyLock struct {
	lease.Lock
	me     string
	silent *latest.Value[int64]
	log    *slog.Logger
}

// Watch implements lease.Lock.
func (l *earlyLock) Watch(ctx context.Context, rec lease.Record) <-chan lease.Record {
	in, out := l.Lock.Watch(ctx, rec), make(chan lease.Record)
	go func() {
		defer close(out)
		due := time.After(overdueAfter) // nil: a renewal is overdue
		for {
			silent, changed := l.silent.Get()
			if due == nil && silent != 0 && silent == rec.Token && !rec.Ended && rec.Order == 0 {
				l.log.Warn("the holder has fallen silent", "holder", rec.Holder, "token", rec.Token)
				rec.Ended, rec.Next = true, l.me
			} else {
				var open bool
				select {
				case rec, open = <-in:
					if !open {
						return
					}
					due = time.After(overdueAfter)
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
