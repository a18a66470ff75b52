package watchdog

import (
	"context"
	"fmt"
	"time"
)

// restartTimeout is how long a restart may take.
const restartTimeout = 2 * time.Minute

// askPause is how long to wait after a refused permit before asking again. Meanwhile other
// units may be restarted.
const askPause = 2 * time.Second

// permitTimeout is how long Config.Permit may take.
const permitTimeout = 5 * time.Second

// restart asks for a permit, restarts t and waits for the result. w.busy must be set to t.
func (w *Watchdog) restart(ctx context.Context, t *target) {
	w.mu.Lock()
	why := w.decide(w.cfg.Policy, t.history, time.Now())
	w.mu.Unlock()
	gentle := why.Reason == Leak
	release, err := w.permit(ctx, RestartRequest{Unit: t.Unit, Reason: why.Reason, Gentle: gentle})
	now := time.Now()
	w.mu.Lock()
	if err != nil {
		w.busy, t.retryAt = "", now.Add(askPause)
		w.announce(t, Action{Hold, Refused, err.Error()}, now)
		w.mu.Unlock()
		return
	}
	t.history = t.history.Restarted(w.cfg.Policy, now)
	w.announce(t, Action{Restart, why.Reason, why.Detail}, now)
	w.mu.Unlock()
	w.keep()

	ctx, cancel := context.WithTimeout(ctx, restartTimeout)
	defer cancel()
	err = w.cfg.Supervisor.Restart(ctx, t.Unit, !gentle)
	if release != nil {
		release()
	}
	took := time.Since(now)
	w.metrics.restarts.WithLabelValues(t.Unit, result(err)).Inc()
	if err != nil {
		w.log.Error("a restart by the watchdog has failed", "unit", t.Unit, "took", took, "err", err)
	} else {
		w.log.Info("restarted by the watchdog", "unit", t.Unit, "took", took)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.busy, t.restarted = "", time.Now()
	d := Decision{At: t.restarted, Unit: t.Unit, Action: Action{Restart, why.Reason, why.Detail}, Done: true, Took: took}
	if err != nil {
		d.Error = err.Error()
	}
	w.notifyDecided(d)
}

// permit asks Config.Permit. If that hangs, the permit is refused. release may be nil.
func (w *Watchdog) permit(ctx context.Context, ask RestartRequest) (release func(), err error) {
	if w.cfg.Permit == nil {
		return nil, nil // there is nothing to release
	}
	ctx, cancel := context.WithTimeout(ctx, permitTimeout)
	defer cancel()
	type answer struct {
		release func()
		err     error
	}
	got := make(chan answer, 1)
	go func() {
		release, err := w.cfg.Permit(ctx, ask)
		got <- answer{release, err}
	}()
	select {
	case a := <-got:
		return a.release, a.err
	case <-ctx.Done():
		go func() { // if the permit is given after all, release it
			if a := <-got; a.err == nil && a.release != nil {
				a.release()
			}
		}()
		return nil, fmt.Errorf("no answer within %v: %w", permitTimeout, ctx.Err())
	}
}
