package watchdog

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/hactl/hactl/internal/base/backoff"
	"github.com/hactl/hactl/internal/config"
)

// Policy says when a process counts as hung and how often it may be restarted.
// Zero fields get the defaults.
type Policy struct {
	Every   time.Duration // between two rounds of probes; default 1s
	Timeout time.Duration // a probe that takes longer has failed; default 2s
	// Fall is after how many failures a process counts as hung; default 3. With the other
	// defaults, a hung API server is found within 6 s. With fewer, it is found sooner, but a
	// short stall counts as a hang.
	Fall int
	// Rise is how many good answers in a row cancel earlier failures; default 2. With 1, a
	// process that answers every third probe would never count as hung.
	Rise int
	// Grace is how long a new process may fail probes before it has answered one; default 60s.
	// A Target may have its own.
	Grace time.Duration
	// Work is how long a process may say that it is at work instead of answering; default 20m,
	// which is enough to defragment 8 GiB on a slow disk, or to fill the caches of the largest cluster.
	Work   time.Duration
	Window time.Duration // the period for Budget; default 10m
	Budget int           // restarts of one unit within Window; default 5
	// Backoff is the least time between two restarts of a unit: after n restarts within Window,
	// its nth pause. Default 10s, doubling up to 5m.
	Backoff backoff.Backoff
	// LeakHold is how long a unit must exceed one of its limits before it is restarted for
	// that; default 5m. With less, a burst of work counts as a leak.
	LeakHold time.Duration
	// Sample is how often the units' use of resources is measured; default 10s.
	Sample time.Duration
}

// PolicyOf returns the policy in the cluster's configuration.
func PolicyOf(c config.Watchdog) Policy {
	return Policy{Every: c.Every, Timeout: c.Timeout, Fall: c.Fall, Window: c.Window, Budget: c.Budget}
}

func (p Policy) withDefaults() Policy {
	p.Every = cmp.Or(p.Every, time.Second)
	p.Timeout = cmp.Or(p.Timeout, 2*time.Second)
	p.Fall = cmp.Or(p.Fall, 3)
	p.Rise = cmp.Or(p.Rise, 2)
	p.Grace = cmp.Or(p.Grace, time.Minute)
	p.Work = cmp.Or(p.Work, 20*time.Minute)
	p.Window = cmp.Or(p.Window, 10*time.Minute)
	p.Budget = cmp.Or(p.Budget, 5)
	p.LeakHold = cmp.Or(p.LeakHold, 5*time.Minute)
	p.Sample = cmp.Or(p.Sample, 10*time.Second)
	p.Backoff.Base = cmp.Or(p.Backoff.Base, 10*time.Second)
	p.Backoff.Max = cmp.Or(p.Backoff.Max, 5*time.Minute)
	return p
}

// validate returns all errors of a policy with its defaults set.
func (p Policy) validate() error {
	var errs []error
	for _, f := range []struct {
		what string
		bad  bool
		is   any
	}{
		{"every", p.Every < 10*time.Millisecond, p.Every},
		{"timeout", p.Timeout <= 0, p.Timeout},
		{"fall", p.Fall < 1, p.Fall},
		{"rise", p.Rise < 1, p.Rise},
		{"grace", p.Grace < 0, p.Grace},
		{"window", p.Window <= 0, p.Window},
		{"budget", p.Budget < 1, p.Budget},
		{"limits.hold", p.LeakHold <= p.Sample, p.LeakHold},
	} {
		if f.bad {
			errs = append(errs, fmt.Errorf("watchdog.%s: %v is too small", f.what, f.is))
		}
	}
	if p.Backoff.Base > p.Window {
		errs = append(errs, fmt.Errorf("watchdog.window: %v is shorter than the first pause between restarts, %v: the budget would never count",
			p.Window, p.Backoff.Base))
	}
	return errors.Join(errs...)
}

// pause returns the least time between the last of n recent restarts and the next.
func (p Policy) pause(n int) time.Duration {
	b := p.Backoff
	b.Jitter = -1 // a decision must not be random
	b.Reset()
	for range n - 1 {
		b.Next()
	}
	return b.Peek()
}
