package lease

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"time"
)

// holder is the part of an Elector that holds the lock, for one lease. Only the goroutine of
// hold uses its fields.
type holder struct {
	e       *Elector
	log     *slog.Logger
	held    Held
	term    *Term
	began   time.Duration // the moment from which the lease is valid
	renewed time.Duration // the validFrom of the latest answered renewal
	waiting int           // renewals without an answer
	answers chan answer

	cancel    context.CancelCauseFunc // ends lead's context
	stopCause error                   // the cause with which lead's context ended; nil: the context has not ended
	stoppedAt time.Duration           // when that context ended
	thawedAt  time.Duration           // when a timer last fired so late that this process must have been frozen
	quick     bool                    // renewals extend the lease by QuickTTL only
	lastQuick time.Duration           // when the last renewal was sent that announced QuickTTL
	lost      bool                    // the store says that the lease is no longer ours
	ranOut    bool                    // no renewal was answered in time
}

// answer is the outcome of one renewal.
type answer struct {
	sent, took time.Duration
	validFrom  time.Duration // see rules.validFrom
	quick      bool          // the lease was short when the renewal was sent
	err        error
}

// hold runs lead for one lease, which is valid from since on. It renews the lease until lead has
// returned, and then releases the lock. It returns ErrStuck if lead misses the deadline.
func (e *Elector) hold(ctx context.Context, held Held, since time.Duration, lead func(context.Context, *Term) error) error {
	clock := e.cfg.Clock
	term := newTerm(held.Token(), clock, since+e.cfg.TTL)
	h := &holder{e: e, log: e.cfg.Logger.With("token", held.Token()), held: held, term: term, began: since, renewed: since, answers: make(chan answer)}
	if clock.Now() >= h.stopBy() {
		h.log.Warn("the lock was taken too late to be used", "took", clock.Now()-since)
		return h.release(ctx, Release{Reason: "taken too late"}, ErrLost)
	}
	e.status.Update(func(s *Status) {
		s.Role, s.Token, s.Renewed, s.Took, s.Until = Holding, held.Token(), since, clock.Now()-since, since+e.cfg.TTL
	})
	h.log.Info("the lease begins", "took", clock.Now()-since)

	// lead's context must not end together with ctx, because its cause would be wrong then.
	leadCtx, cancel := context.WithCancelCause(context.WithoutCancel(ctx))
	defer cancel(nil)
	h.cancel = cancel
	background, stop := context.WithCancel(context.WithoutCancel(ctx)) // for the renewals and the watch
	defer stop()
	done := make(chan error, 1)
	go func() { done <- lead(leadCtx, term) }()
	stuck, err := h.renewUntil(ctx, background, done)
	stop()
	if stuck {
		h.log.Error("the work did not stop in time", "err", ErrStuck)
		return fmt.Errorf("token %d: %w", term.Token(), ErrStuck)
	}
	return h.end(ctx, err)
}

// renewUntil renews the lease until done delivers lead's error, and ends lead's context when
// lead must stop. stuck means that the deadline passed before lead returned.
func (h *holder) renewUntil(ctx, background context.Context, done <-chan error) (stuck bool, err error) {
	clock, cfg := h.e.cfg.Clock, h.e.cfg
	changes := h.watch(background)
	next := clock.Now() + cfg.RenewEvery
	stopped := ctx.Done()
	for {
		due := h.wake(next)
		fired, stop := clock.At(due)
		select {
		case err := <-done:
			stop()
			return false, err
		case a := <-h.answers:
			h.answered(a)
		case rec, ok := <-changes:
			if !ok {
				changes = nil // watch again after the next renewal
			} else {
				h.observe(rec)
			}
		case <-stopped:
			stopped = nil
			h.stop(ErrStopped)
		case <-fired:
		}
		stop()
		now := clock.Now()
		if now-due > cfg.StopTime/2 {
			h.thawedAt = now
		}
		if now >= h.stopBy() && !h.ranOut {
			h.ranOut = true
			if !cfg.Suspends && h.shortened() {
				h.e.shortLeases.forbid(now)
			}
			h.stop(fmt.Errorf("%w: no renewal in time", ErrLost))
		}
		if now >= h.stuckAt() {
			return true, nil
		}
		if now >= next && !h.lost {
			next = max(next+cfg.RenewEvery, now)
			h.renew(background)
			if changes == nil {
				changes = h.watch(background)
			}
		}
	}
}

// wake is the moment at which renewUntil must continue even if nothing happens.
func (h *holder) wake(next time.Duration) time.Duration {
	switch {
	case h.lost:
		return h.stuckAt()
	case h.ranOut:
		return min(next, h.stuckAt())
	default:
		return min(next, h.stopBy())
	}
}

// giveUpAt is when the lease is given up if no further renewal is answered.
func (h *holder) giveUpAt() time.Duration {
	deadline, _ := h.term.Deadline()
	return h.e.rules.giveUpAt(h.e.cfg, deadline, h.renewed)
}

// shortened reports whether the lease would be valid for longer if it were not a short lease.
func (h *holder) shortened() bool {
	deadline, _ := h.term.Deadline()
	return deadline < h.renewed+h.e.cfg.TTL
}

// stopBy is when lead is told to stop if no further renewal is answered.
func (h *holder) stopBy() time.Duration { return h.e.rules.stopBy(h.e.cfg, h.giveUpAt()) }

// stuckAt is the moment by which lead must have returned: when the lease is given up, but never
// less than half of StopTime after it was told to stop. If this process was itself frozen
// beyond that moment, the dead man's switch has killed the work already, and lead gets a whole
// TTL to notice.
func (h *holder) stuckAt() time.Duration {
	end := h.giveUpAt()
	at := max(end, h.stoppedAt+h.e.cfg.StopTime/2)
	if h.thawedAt > end {
		at = max(at, h.thawedAt+h.e.cfg.TTL)
	}
	return at
}

// renew sends one renewal without waiting for the answer, so renewals may overlap. Each renewal
// that is answered extends the deadline, counted from its own sending.
func (h *holder) renew(ctx context.Context) {
	cfg, rules := h.e.cfg, h.e.rules
	sent := cfg.Clock.Now()
	wasQuick := h.quick
	if h.quick && h.waiting > 0 {
		h.quick = false
		h.e.shortLeases.slowAt = sent
		h.log.Debug("the store is slow: the lease gets the full TTL", "ttl", cfg.TTL)
	}
	deadline, _ := h.term.Deadline()
	ttl := rules.announce(cfg, h.quick, deadline-sent)
	if ttl != 0 {
		h.lastQuick = sent
	}
	send := h.held.Renewal(ttl) // here, because the goroutine may begin only after a later renewal
	h.waiting++
	go func() {
		call, cancel := context.WithTimeout(ctx, cfg.CallTimeout)
		defer cancel()
		err := send(call)
		now := cfg.Clock.Now()
		select {
		case h.answers <- answer{sent: sent, took: now - sent, validFrom: rules.validFrom(sent, now), quick: wasQuick, err: err}:
		case <-ctx.Done():
		}
	}()
}

// answered handles the outcome of a renewal.
func (h *holder) answered(a answer) {
	cfg, shortLeases := h.e.cfg, &h.e.shortLeases
	h.waiting--
	shortLeases.answered(a.took, cfg.Clock.Now(), cfg, a.quick)
	restored := errors.Is(a.err, ErrRestored)
	switch {
	case h.lost:
	case restored && !h.term.Valid(): // others may have taken the lock, and the store forgotten that
		h.lose(fmt.Errorf("%w: %w", ErrLost, a.err))
	case a.err == nil || restored:
		mayShorten := cfg.QuickTTL > 0 && !h.quick && shortLeases.allowed(h.began, a.sent)
		if mayShorten && !cfg.knownSlow() {
			h.quick = true
			h.log.Debug("the store answers quickly: the lease gets the quick TTL", "ttl", cfg.QuickTTL)
		}
		h.renewed = max(h.renewed, a.validFrom)
		until, _ := h.term.Deadline()
		until = max(until, a.validFrom+h.e.rules.validFor(cfg, h.quick, a.sent, h.lastQuick))
		// First the status: suspended work may continue as soon as the lease is extended, and its
		// supervisor must know the new deadline by then.
		h.e.status.Update(func(s *Status) {
			if a.sent > s.Renewed {
				s.Renewed, s.Took, s.Until = a.sent, a.took, until
			}
		})
		h.term.extend(until)
		h.e.progressed(nil)
	case errors.Is(a.err, ErrLost):
		h.lose(a.err)
	case !errors.Is(a.err, context.Canceled):
		h.e.progressed(fmt.Errorf("renew: %w", a.err))
	}
}

// lose ends the lease because the store says that it is no longer ours.
func (h *holder) lose(err error) {
	if !h.lost {
		h.lost = true
		if h.shortened() && !h.term.Valid() {
			h.e.shortLeases.forbid(h.e.cfg.Clock.Now())
		}
		h.stop(err)
	}
}

// stop ends lead's context. A loss also overrides an earlier cause: lead may still be taking
// its time to stop, and learns of the loss through Term.Lost.
func (h *holder) stop(cause error) {
	lost := errors.Is(cause, ErrLost)
	if h.stopCause == nil {
		h.log.Info("the lease ends", "reason", cause.Error())
		h.e.status.Update(func(s *Status) { s.Role = Stopping })
	}
	if h.stopCause == nil || lost {
		if lost && !errors.Is(h.stopCause, ErrLost) {
			close(h.term.lost)
		}
		h.stopCause = cause
		h.stoppedAt = h.e.cfg.Clock.Now()
	}
	h.cancel(cause)
}

// watch follows the record while we hold the lock, for orders and for its deletion. It reads
// the record first and does not remember a revision from an earlier watch, because a restored
// store may take long to reach that revision again.
func (h *holder) watch(ctx context.Context) <-chan Record {
	out := make(chan Record)
	go func() {
		defer close(out)
		rec, err := h.e.read(ctx)
		if err != nil {
			return
		}
		changes := h.e.cfg.Lock.Watch(ctx, rec)
		for ok := true; ok; rec, ok = <-changes {
			select {
			case out <- rec:
			case <-ctx.Done():
				return
			}
		}
	}()
	return out
}

// observe checks whether the lease is still ours, and obeys orders.
func (h *holder) observe(rec Record) {
	h.e.campaign.observe(rec) // every record: a loss of data may only show between two records
	switch {
	case rec.Token != h.term.Token() || rec.ID != h.e.id || rec.Ended:
		h.lose(fmt.Errorf("%w: the record is now of token %d", ErrLost, rec.Token))
	case rec.Paused:
		h.stop(paused)
	case rec.MoveTo != "" && rec.MoveTo != h.e.cfg.Holder:
		h.stop(&Yield{To: rec.MoveTo, Reason: "moved"})
	}
}

// end releases the lock, unless the end of the work is not confirmed, and returns how the lease
// ended.
func (h *holder) end(ctx context.Context, err error) error {
	outcome := err
	rel := Release{}
	var yield *Yield
	switch {
	case errors.Is(err, ErrUnconfirmed):
		h.log.Warn("the lock is kept until it expires", "err", err)
		// A lease that is not released counts as lost.
		return fmt.Errorf("%w: %w", ErrLost, err)
	case errors.Is(h.stopCause, ErrLost): // whatever lead returned: there is nothing left to hand over
		outcome = h.stopCause
		rel.Reason = "lost"
	case errors.As(err, &yield):
		rel = Release{Next: yield.To, Reason: yield.Reason}
	case errors.As(h.stopCause, &yield):
		outcome = yield
		rel = Release{Next: yield.To, Reason: yield.Reason}
	case h.stopCause != nil:
		rel.Reason = "stopped"
	case err == nil:
		rel.Reason = "finished"
	}
	if err != nil && rel.Reason == "" {
		rel.Reason = err.Error()
	}
	return h.release(ctx, rel, outcome)
}

// release releases the lock and returns outcome. If the store does not answer, the lease expires
// on its own, so that is no error.
func (h *holder) release(ctx context.Context, rel Release, outcome error) error {
	call, cancel := context.WithTimeout(context.WithoutCancel(ctx), h.e.cfg.CallTimeout)
	defer cancel()
	start := h.e.cfg.Clock.Now()
	if err := h.held.Release(call, rel); err != nil {
		h.log.Warn("the lock could not be released; it will expire", "err", err)
		return outcome
	}
	h.e.id = rand.Text() // if a restored backup brings our claim back, we must wait until it expires
	log := h.log.With("reason", rel.Reason, "next", rel.Next, "took", h.e.cfg.Clock.Now()-start)
	if errors.Is(h.stopCause, ErrLost) { // Release succeeds even if the lease was no longer ours
		log.Info("the lock is given up; another candidate may hold it already")
	} else {
		log.Info("the lock is released")
	}
	return outcome
}
