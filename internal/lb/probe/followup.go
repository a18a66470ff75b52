package probe

import (
	"context"
	"time"

	"github.com/hactl/hactl/internal/lb/pool"
)

// A healthy backend answers within milliseconds, so its silence says a lot long before
// Config.Timeout is over. After half of its silence limit a Prober sends a second request, Alive. If
// that is not answered, either, it calls Hangs, which knows more than one Prober.

const (
	// minFollowUpDelay is more than TCP needs to send a lost packet again, which is 200ms.
	minFollowUpDelay = 250 * time.Millisecond
	// followUpFactor is greater than slowFactor, because the first slow answers of a machine that
	// is getting busy should not look like a hang.
	followUpFactor = 8
	followUpSteps  = 5 // in half of the silence limit
)

// silenceLimit returns how long a backend may be silent before Hangs is called, if its slowest
// recent answer took that long; 0: Timeout is not longer.
func silenceLimit(timeout, slowest time.Duration) time.Duration {
	if p := max(minFollowUpDelay, timeout/4, followUpFactor*slowest); p < timeout {
		return p
	}
	return 0
}

// silenceLimit returns the silence limit for a probe that begins now; 0: Hangs is not called, because
// the backend has not been healthy for long enough. The refusals during a restart are fast, but say
// nothing about how fast it answers.
func (p *Prober) silenceLimit() time.Duration {
	if p.cfg.Hangs == nil || p.good < recentAnswers {
		return 0
	}
	return silenceLimit(p.cfg.Timeout, p.slowest())
}

// followUp is called when half of a's silence limit is over. It asks Alive and, while neither that nor
// a's probe is answered, calls Hangs again and again until it returns true. ctx ends with a.
func (p *Prober) followUp(ctx context.Context, a *attempt) {
	if !p.followingUp.CompareAndSwap(false, true) {
		return // an earlier probe is not answered, either
	}
	defer p.followingUp.Store(false)
	second := make(chan Result, 1)
	go func() { second <- p.cfg.Alive(ctx, true) }()
	var (
		half    = a.silenceLimit / 2
		step    = half / followUpSteps
		watched time.Duration
	)
	for {
		began := time.Now()
		select {
		case <-ctx.Done():
			return
		case r := <-second:
			if r.Answer != pool.Silent {
				return
			}
		case <-time.After(step):
			watched = watch(watched, step, time.Since(began))
		}
		answered := ctx.Err() != nil || len(second) > 0 // at the same moment
		if watched >= half && !answered && p.cfg.Hangs(time.Since(a.start)) {
			return
		}
	}
}

// watch returns for how long a silence was watched without a break, after a further step that
// took some time. If that is much longer than it should be, this process was not running, and
// an answer may be waiting for it.
func watch(watched, step, took time.Duration) time.Duration {
	if took > 2*step {
		return 0
	}
	return watched + step
}
