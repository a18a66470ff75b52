package lease

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hactl/hactl/internal/base/backoff"
)

// campaign is the part of an Elector that waits for the lock, and what it remembers from one
// lease to the next. The decisions are those of rules.decide in campaign_rule.go.
type campaign struct {
	e           *Elector
	seen        observation
	firstFrom   *Record       // what the first take was to replace; a copy of any take may arrive at any time
	yieldUntil  time.Duration // leave the lock to others until then, after a hand-over
	giveUpAt    time.Duration // when this campaign ends without the lock; valid if Config.Wait is set
	maxToken    int64         // the greatest token ever seen
	slowAt      time.Duration // when the store last answered slowly, or not at all
	loggedToken int64         // of the holder that the log last named
	loggedPause bool          // the log says that the singleton is paused
}

// acquire waits until it has taken the lock, and returns the moment from which the lease is
// valid. It fails only when ctx ends, or with ErrNotTaken.
func (c *campaign) acquire(ctx context.Context) (Held, time.Duration, error) {
	cfg := c.e.cfg
	pause := backoff.Backoff{Base: cfg.RenewEvery / 8, Max: cfg.RenewEvery * 2}
	if cfg.Wait != nil {
		c.giveUpAt = cfg.Clock.Now() + *cfg.Wait
	}
	c.seen.holderAlive = false
	for {
		start := cfg.Clock.Now()
		held, since, err := c.attempt(ctx)
		c.e.progressed(err)
		if held != nil {
			return held, since, nil
		}
		if ctx.Err() != nil {
			return nil, 0, ctx.Err()
		}
		switch {
		case errors.Is(err, ErrNotTaken):
			cfg.Logger.Info("not taken in time", "wait", *cfg.Wait, "err", err)
			return nil, 0, err
		case err != nil && !wasAnswered(err) && c.waitIsOver(cfg.Clock.Now()):
			return nil, 0, fmt.Errorf("%w: %w", ErrNotTaken, err)
		}
		// Pause after every short attempt, successful or not, so that this never becomes a busy
		// loop.
		if err == nil && cfg.Clock.Now()-start >= cfg.RenewEvery {
			pause.Reset()
			continue
		}
		sleepOn(ctx, cfg.Clock, pause.Next())
	}
}

// attempt reads the record and follows its changes. It returns when it has tried to take the
// lock, and without a lock or an error when the record should be read again.
func (c *campaign) attempt(ctx context.Context) (Held, time.Duration, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	rec, err := c.read(ctx)
	if err != nil {
		return nil, 0, err
	}
	c.observe(rec)
	changes := c.e.cfg.Lock.Watch(ctx, rec)
	clock := c.e.cfg.Clock
	for {
		now := clock.Now()
		next := c.e.rules.decide(c.seen, c.self(), now)
		switch {
		case next.askDelay:
			if current, err := c.askDelay(ctx); !current {
				return nil, 0, err
			}
			continue
		case next.take:
			return c.take(ctx)
		}
		c.logWaiting()
		heldByAnother := c.seen.holderAlive && c.seen.rec.Holder != c.e.cfg.Holder
		unavailable := c.seen.rec.Paused || heldByAnother
		if unavailable && c.waitIsOver(now) {
			return nil, 0, c.notTaken()
		}
		wake, read := c.wake(next, now)
		fired, stop := clock.At(wake)
		select {
		case rec, ok := <-changes:
			stop()
			if !ok {
				return nil, 0, nil
			}
			c.observe(rec)
			c.e.progressed(nil)
		case <-fired:
			if read {
				return nil, 0, nil
			}
		case <-ctx.Done():
			stop()
			return nil, 0, ctx.Err()
		}
	}
}

// wake is the moment at which to continue even if nothing changes. read says whether to read
// the record again then, rather than only decide again: the watch may hang on an etcd member
// that is cut off from the others, so the record is read again when a holder has not renewed in
// time, or nothing has changed for a TTL.
func (c *campaign) wake(next action, now time.Duration) (at time.Duration, read bool) {
	cfg := c.e.cfg
	at = now + cfg.TTL
	if !c.seen.rec.free() {
		silence := max(3*cfg.RenewEvery, c.seen.rec.TTL*2/5)
		if quick := c.seen.rec.ValidFor; quick > 0 {
			silence = quick / 2 // early enough to notice that the store is slow, and not the holder
		}
		at = max(now+cfg.RenewEvery, min(at, c.seen.changedAt+silence))
	}
	if cfg.Wait != nil && now < c.giveUpAt {
		at = min(at, c.giveUpAt)
	}
	if next.at != 0 && next.at <= at {
		return next.at, false
	}
	return at, true
}

// logWaiting logs why the candidate is waiting, once for each holder and each pause.
func (c *campaign) logWaiting() {
	rec, log := c.seen.rec, c.e.cfg.Logger
	switch {
	case rec.Paused && !c.loggedPause:
		log.Info("waiting: it is paused")
	case !rec.Paused && !rec.free() && rec.ID != c.e.id && rec.Token != c.loggedToken:
		log.Info("waiting: another one holds the lock", "holder", rec.Holder, "address", rec.Address, "token", rec.Token)
		c.loggedToken = rec.Token
	}
	c.loggedPause = rec.Paused
}

// waitIsOver reports whether the campaign has lasted for Config.Wait.
func (c *campaign) waitIsOver(now time.Duration) bool {
	return c.e.cfg.Wait != nil && now >= c.giveUpAt
}

func (c *campaign) notTaken() error {
	if rec := c.seen.rec; !rec.Paused {
		return fmt.Errorf("%w: %s at %s holds it with token %d", ErrNotTaken, rec.Holder, rec.Address, rec.Token)
	}
	return fmt.Errorf("%w: it is paused", ErrNotTaken)
}

func (c *campaign) self() self {
	cfg := c.e.cfg
	return self{id: c.e.id, name: cfg.Holder, own: c.e.claim(), maxSkew: cfg.MaxSkew, yieldFor: cfg.YieldFor, yieldUntil: c.yieldUntil}
}

// read reads the record, and notes whether the store was slow.
func (c *campaign) read(ctx context.Context) (Record, error) {
	clock := c.e.cfg.Clock
	start := clock.Now()
	rec, err := c.e.read(ctx)
	if now := clock.Now(); err != nil || now-start >= c.e.cfg.RenewEvery/2 {
		c.slowAt = now
	}
	return rec, err
}

// askDelay finds out how long to leave the lock to others, and records that time. Config.Delay's answer
// counts from the call. If the lock has a holder, the record is read once more, because the watch
// may be late. askDelay returns false if the record has changed, so that it must be watched anew.
func (c *campaign) askDelay(ctx context.Context) (bool, error) {
	cfg, wait := c.e.cfg, time.Duration(0)
	held := !c.seen.rec.free()
	if held {
		rec, err := c.read(ctx)
		if err != nil {
			return false, err
		}
		if rec.Beat != c.seen.rec.Beat || rec.Nonce != c.seen.rec.Nonce || rec.Forgets(c.seen.rec) {
			c.observe(rec)
			return false, nil
		}
	}
	now := cfg.Clock.Now()
	if cfg.Delay != nil {
		wait = cfg.Delay(ctx, c.seen.rec)
	}
	if held && c.slowAt != 0 {
		wait = max(wait, c.slowAt+c.e.afterSlow-now)
	}
	if wait > 0 {
		cfg.Logger.Debug("waiting: other candidates go first", "pause", wait)
	}
	c.seen = c.seen.delayedUntil(now + wait)
	return true, nil
}

func (c *campaign) observe(rec Record) {
	if c.isLateTake(rec) {
		c.seen = c.seen.forgotten(c.e.cfg.Clock.Now())
	}
	c.accept(rec)
}

// accept is observe for a record whose origin is known.
func (c *campaign) accept(rec Record) {
	now := c.e.cfg.Clock.Now()
	c.seen = c.e.rules.observe(c.seen, rec, now)
	c.maxToken = max(c.maxToken, rec.Token)
	takenByAnother := !rec.free() && rec.ID != c.e.id
	if now >= c.yieldUntil || takenByAnother {
		c.yieldUntil = 0
	}
	c.e.status.Update(func(s *Status) { s.Record = c.seen.rec })
}

// isLateTake reports whether rec has a new claim of ours, although the record had changed since a take
// that may have written the claim. Only a restored store accepts that take.
func (c *campaign) isLateTake(rec Record) bool {
	last, from := c.seen.rec, c.firstFrom
	ours := !rec.free() && rec.ID == c.e.id
	newClaim := rec.Token > last.Token || rec.ID != last.ID
	if !ours || !newClaim || from == nil {
		return false
	}
	return last.Token != from.Token || last.Beat != from.Beat
}

func (c *campaign) take(ctx context.Context) (Held, time.Duration, error) {
	cfg := c.e.cfg
	call, cancel := context.WithTimeout(ctx, cfg.CallTimeout)
	defer cancel()
	if c.firstFrom == nil {
		c.firstFrom = new(c.seen.rec)
	}
	sent := cfg.Clock.Now()
	held, err := cfg.Lock.Take(call, c.seen.rec, c.e.claim())
	if errors.Is(err, ErrRestored) {
		cfg.Logger.Warn("waiting: the store was restored, and may have forgotten a holder")
		c.seen = c.seen.forgotten(cfg.Clock.Now())
	}
	if err != nil {
		return nil, 0, fmt.Errorf("take: %w", err)
	}
	if held.Token() <= c.maxToken {
		cfg.Logger.Warn("tokens went back: the store was restored without raising its revision; whoever checks tokens refuses this lease",
			"token", held.Token(), "earlier", c.maxToken)
	}
	c.accept(c.seen.rec.taken(held.Token(), c.e.claim()))
	return held, c.e.rules.validFrom(sent, cfg.Clock.Now()), nil
}

// wasAnswered reports whether err is the store's answer to a take, rather than a failure to reach it.
func wasAnswered(err error) bool { return errors.Is(err, ErrChanged) || errors.Is(err, ErrRestored) }

func sleepOn(ctx context.Context, clock Clock, d time.Duration) {
	fired, stop := clock.At(clock.Now() + d)
	defer stop()
	select {
	case <-fired:
	case <-ctx.Done():
	}
}
