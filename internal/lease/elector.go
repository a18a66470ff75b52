package lease

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"time"

	"github.com/hactl/hactl/internal/base/latest"
)

// Role is what an Elector is doing.
type Role string

// The roles.
const (
	Idle     Role = "idle"     // Run was not called, or has returned
	Waiting  Role = "waiting"  // a candidate
	Holding  Role = "holding"  // lead runs
	Stopping Role = "stopping" // lead was told to stop
)

// Status is what an Elector knows about itself and the lock.
type Status struct {
	Role     Role
	Token    int64         // of our own lease; 0: we have none
	Renewed  time.Duration // Clock: when the last answered renewal was sent
	Took     time.Duration // how long its answer took
	Until    time.Duration // Clock: our own lease's deadline
	LoopedAt time.Duration // Clock: when the loop last made progress; it stops changing when the loop hangs
	Loops    int           // how often it has made progress, whether or not the store answered
	Record   Record        // as last seen
	Err      error         // why the store did not answer the last call; nil if it did
}

// Elector campaigns for a Lock, and calls lead while it holds it.
type Elector struct {
	cfg         Config
	id          string
	status      latest.Value[Status]
	campaign    campaign // outlives a Run, because what was seen in that Run still counts
	shortLeases shortLeases
	rules       rules

	// afterSlow is how long a silent holder's renewals get to be committed after the store was
	// slow: two renewals. Others could take the lock earlier.
	afterSlow time.Duration
}

// rules are the pure functions on which safety depends. They are fields so that tests can
// replace a rule with a broken version, which the model must catch: see mutants_test.go.
type rules struct {
	// The candidate's, in campaign_rule.go.
	observe func(s observation, rec Record, now time.Duration) observation
	decide  func(s observation, me self, now time.Duration) action
	// The holder's, in holder_rule.go.
	validFrom func(sent, answered time.Duration) time.Duration
	validFor  func(cfg Config, quick bool, sent, lastQuick time.Duration) time.Duration
	announce  func(cfg Config, quick bool, left time.Duration) time.Duration
	giveUpAt  func(cfg Config, deadline, validFrom time.Duration) time.Duration
	stopBy    func(cfg Config, giveUpAt time.Duration) time.Duration
}

// New returns all errors in cfg at once. It starts nothing.
func New(cfg Config) (*Elector, error) {
	if cfg.Lock == nil {
		return nil, errors.New("lease: no lock")
	}
	cfg = cfg.withDefaults()
	if err := cfg.Validate(); err != nil {
		return nil, fmt.Errorf("lease: %w", err)
	}
	e := &Elector{
		cfg: cfg, id: rand.Text(), shortLeases: shortLeases{after: quickAfter, pause: quickPause},
		rules: rules{
			observe: observation.observe, decide: decide,
			validFrom: validFrom, validFor: validFor, announce: announce, giveUpAt: giveUpAt, stopBy: stopBy,
		},
		afterSlow: 2 * cfg.RenewEvery,
	}
	e.status.Set(Status{Role: Idle})
	e.campaign.e = e
	return e, nil
}

// Config returns the configuration with its defaults applied.
func (e *Elector) Config() Config { return e.cfg }

// Status returns the current status, and a channel that is closed at the next change.
func (e *Elector) Status() (Status, <-chan struct{}) { return e.status.Get() }

// Run campaigns for the lock, and calls lead for each lease that it gets. When lead's context
// ends, lead must stop its work and return before the lease's deadline. The context's cause says
// why: ErrStopped (there is no hurry, because renewals go on), ErrLost (there is no time to
// lose), or a *Yield (somebody ordered a pause or a move). With Config.Suspends the work must
// be suspended at the deadline, and lead has more time to return.
//
// What lead returns decides what happens next. After nil, Run releases the lock and returns
// nil. After a *Yield or ErrYield it releases the lock and campaigns again. After
// ErrUnconfirmed it lets the lock expire, which counts as a lost lease. After any other error it
// releases the lock and returns that error, unless the lease was lost or ended by an order.
//
// Run returns nil if ctx ended and lead had no error of its own, ErrLost after a lost lease if
// Config.Once is set, and ErrStuck as soon as lead misses the deadline. It must not be called
// again before it has returned.
func (e *Elector) Run(ctx context.Context, lead func(context.Context, *Term) error) error {
	defer e.status.Update(func(s *Status) { s.Role, s.Token = Idle, 0 })
	c := &e.campaign
	for {
		e.status.Update(func(s *Status) { s.Role, s.Token = Waiting, 0 })
		held, since, err := c.acquire(ctx)
		switch {
		case ctx.Err() != nil && held == nil:
			return nil
		case err != nil:
			return err
		}
		err = e.hold(ctx, held, since, lead)
		c.seen = c.seen.countedFrom(e.cfg.Clock.Now()) // so the others go first after a lease that is not released
		if errors.Is(err, ErrUnconfirmed) {
			e.id = rand.Text() // so that our old claim is not recognised, and we wait until it expires
		}
		var yield *Yield
		switch {
		case errors.Is(err, ErrStuck):
			return err
		case errors.Is(err, ErrLost):
			if ctx.Err() != nil {
				return nil
			}
			if e.cfg.Once {
				return err
			}
		case errors.As(err, &yield), errors.Is(err, ErrYield):
			if ctx.Err() != nil {
				return nil
			}
			competes := yield != nil && yield.Compete
			if yield != paused && !competes {
				c.yieldUntil = e.cfg.Clock.Now() + 2*e.cfg.YieldFor
			}
		default:
			return err
		}
	}
}

// claim is what this candidate writes when it takes the lock.
func (e *Elector) claim() Claim {
	return Claim{
		ID: e.id, Holder: e.cfg.Holder, Address: e.cfg.Address, Priority: e.cfg.Priority,
		TTL: e.cfg.TTL, LockDelay: e.cfg.LockDelay,
	}
}

func (e *Elector) read(ctx context.Context) (Record, error) {
	call, cancel := context.WithTimeout(ctx, e.cfg.CallTimeout)
	defer cancel()
	rec, err := e.cfg.Lock.Read(call)
	if err != nil {
		return Record{}, fmt.Errorf("read: %w", err)
	}
	return rec, nil
}

// progressed updates the status after each step of the loop. err says why the store did not
// answer; it is logged only when that changes.
func (e *Elector) progressed(err error) {
	if wasAnswered(err) || errors.Is(err, ErrNotTaken) || errors.Is(err, context.Canceled) {
		err = nil
	}
	old, _ := e.status.Get()
	switch {
	case err != nil && old.Err == nil:
		e.cfg.Logger.Warn("the store does not answer", "err", err)
	case err == nil && old.Err != nil:
		e.cfg.Logger.Info("the store answers again")
	}
	now := e.cfg.Clock.Now()
	e.status.Update(func(s *Status) { s.Err, s.LoopedAt, s.Loops = err, now, s.Loops+1 })
}
