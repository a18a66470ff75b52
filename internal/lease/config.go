package lease

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/hactl/hactl/internal/base/logging"
)

// The defaults of Config. DESIGN.md shows how they add up.
const (
	DefaultTTL      = 3 * time.Second
	DefaultStopTime = 500 * time.Millisecond
	DefaultMaxSkew  = 0.01
)

// MaxTTL is the greatest TTL and lock delay: thirty years, so that a few of them still fit in a
// time.Duration.
const MaxTTL = 1e9 * time.Second

// Config sets up an Elector.
type Config struct {
	Lock     Lock
	Holder   string // this candidate's name, unique among the candidates
	Address  string // shown to people
	Priority int    // candidates with a higher one are preferred; usually 0

	// TTL is how long a lease is valid after its last answered renewal was sent. Default 3s.
	// With less, another candidate takes over sooner; with more, the lease survives a longer
	// outage of the store.
	TTL time.Duration
	// QuickTTL replaces TTL once the store has answered quickly for a while; see
	// holder_rule.go. It is at most TTL, and must be longer than the store needs to replace its
	// leader, unless Suspends is set. Default 0: always TTL.
	QuickTTL time.Duration
	// Suspends says that the work is suspended at a lease's deadline, and continues when a
	// renewal has extended the lease. So the lease is given up only when no renewal was answered
	// for a full TTL, or another candidate has the lock. Default false: the work must be dead at
	// the deadline.
	Suspends bool
	// Slow reports whether this machine is known to be too slow for QuickTTL. Meanwhile no lease
	// becomes a short lease. nil: the machine is never too slow.
	Slow func() bool
	// RenewEvery is the time between two renewals, each of which is a write. Default 2/15 of
	// TTL: 400ms of 3s. A renewal is sent whether or not the last renewal was answered.
	RenewEvery time.Duration
	// StopTime is how long the work needs at most to stop. The lease's context ends that much
	// before the deadline. Default 500ms, or a sixth of TTL if that is less.
	StopTime time.Duration
	// MaxSkew is the greatest difference in speed between two machines' clocks. The default,
	// 0.01, is 36 s in an hour; a bad crystal has 0.0001, and NTP slews by at most 0.0005.
	// Candidates wait TTL·(1+MaxSkew).
	MaxSkew float64
	// CallTimeout limits each call of the Lock. Default TTL - StopTime.
	CallTimeout time.Duration
	// LockDelay is how much longer than the TTL the others wait if the end of this holder's
	// work was not confirmed. Default 0, which is right for work that a dead man's switch ends.
	LockDelay time.Duration
	// YieldFor is how long the others leave the lock to the candidate that a release names. A
	// candidate that handed over leaves it to the others for twice as long, unless it is
	// ordered to take it. A pause is no hand-over. Default TTL.
	YieldFor time.Duration
	// Delay returns how long, from its call on, this candidate should leave the lock to others.
	// It is called once each time the lock becomes available to any candidate, as rec shows:
	// released or expired. It is not called when the lock was released to this candidate, or an
	// order names it. The lock is not taken before Delay has returned, so it must be quick. It
	// spreads several singletons over the candidates. nil: no delay.
	Delay func(ctx context.Context, rec Record) time.Duration

	// Once makes Run return ErrLost after a lost lease instead of campaigning again. A lease that
	// is left to expire because the end of its work was not confirmed counts as lost.
	Once bool

	// Wait limits each campaign. Run returns ErrNotTaken if the lock is then paused, or held by
	// another candidate that has renewed its lease since the campaign began. If the holder does not renew,
	// Run keeps waiting, since otherwise nobody would ever take over from a dead holder. Run
	// also keeps waiting if the holder has the same name. nil: no limit.
	Wait *time.Duration

	Clock  Clock        // nil: Boottime
	Logger *slog.Logger // nil: none
}

// withDefaults sets the fields that are zero.
func (c Config) withDefaults() Config {
	c.TTL = cmp.Or(c.TTL, DefaultTTL)
	c.RenewEvery = cmp.Or(c.RenewEvery, c.TTL*2/15)
	c.StopTime = cmp.Or(c.StopTime, min(DefaultStopTime, c.TTL/6))
	c.MaxSkew = cmp.Or(c.MaxSkew, DefaultMaxSkew)
	c.CallTimeout = cmp.Or(c.CallTimeout, c.TTL-c.StopTime)
	c.YieldFor = cmp.Or(c.YieldFor, c.TTL)
	c.Clock = cmp.Or[Clock](c.Clock, Boottime{})
	c.Logger = cmp.Or(c.Logger, logging.Discard())
	return c
}

// knownSlow reports whether Slow is set, and says that this machine is too slow.
func (c Config) knownSlow() bool { return c.Slow != nil && c.Slow() }

// Validate applies the defaults and returns all errors at once.
func (c Config) Validate() error {
	c = c.withDefaults()
	var errs []error
	check := func(ok bool, format string, args ...any) {
		if !ok {
			errs = append(errs, fmt.Errorf(format, args...))
		}
	}
	check(c.Holder != "", "holder: empty: each candidate needs a unique name")
	check(c.TTL >= time.Second, "ttl %v: at least 1s, since the store itself may need that to answer after losing its leader", c.TTL)
	check(c.TTL <= MaxTTL, "ttl %v: at most %v, which is thirty years", c.TTL, MaxTTL)
	check(c.RenewEvery > 0, "renew every %v: must be positive", c.RenewEvery)
	check(c.StopTime > 0, "stop time %v: must be positive: stopping takes time", c.StopTime)
	check(c.CallTimeout > 0, "call timeout %v: must be positive", c.CallTimeout)
	check(c.LockDelay >= 0, "lock delay %v: must not be negative", c.LockDelay)
	check(c.LockDelay <= MaxTTL, "lock delay %v: at most %v, which is thirty years", c.LockDelay, MaxTTL)
	check(c.YieldFor >= 0, "yield for %v: must not be negative", c.YieldFor)
	check(c.Wait == nil || *c.Wait >= 0, "wait: must not be negative")
	check(c.MaxSkew > 0 && c.MaxSkew < 0.5, "max skew %v: between 0 and 0.5", c.MaxSkew)
	// After the last answered renewal, two more must fit in before the work is told to stop.
	check(c.TTL >= c.StopTime+3*c.RenewEvery,
		"ttl %v cannot hold: stop time %v and 3 renewals every %v need %v", c.TTL, c.StopTime, c.RenewEvery, c.StopTime+3*c.RenewEvery)
	if c.QuickTTL != 0 {
		check(c.QuickTTL >= time.Second && c.QuickTTL <= c.TTL, "quick ttl %v: from 1s to the ttl %v", c.QuickTTL, c.TTL)
		check(c.QuickTTL >= c.StopTime+2*c.RenewEvery,
			"quick ttl %v cannot hold: stop time %v and 2 renewals every %v need %v", c.QuickTTL, c.StopTime, c.RenewEvery, c.StopTime+2*c.RenewEvery)
	}
	check(c.CallTimeout <= c.TTL, "call timeout %v: an answer after the ttl %v is worth nothing", c.CallTimeout, c.TTL)
	return errors.Join(errs...)
}
