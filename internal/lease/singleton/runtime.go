package singleton

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hactl/hactl/internal/base/logging"
	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/lease"
	"github.com/hactl/hactl/internal/lease/etcdlock"
)

// Work is what runs while the lock is held: a command, a systemd unit, or a static pod's
// manifest.
type Work interface {
	// Lead runs the work for one lease; see lease.Elector.Run.
	Lead(ctx context.Context, term *lease.Term) error
}

// cleaner is Work that may still be running from an earlier podmaster.
type cleaner interface {
	// Clean stops that work, or returns lease.ErrUnconfirmed if the work may still be running. After any
	// other error Run ends before it campaigns.
	Clean(ctx context.Context) error
}

// waiter is Work that also runs, without effect, while the candidate waits.
type waiter interface {
	StandBy()
	StopStandby()
}

// Config has the parts of one singleton.
type Config struct {
	Client    *etcdlock.Client
	Candidate etcdlock.Candidate // Name is required
	Elector   *lease.Elector
	Lock      *etcdlock.Lock
	Work      Work
	Notifier  *Notifier // nil: none
	Gate      *Gate     // nil: none; the caller closes it
	Needs     *Health   // must answer before the work starts in a lease; nil: nothing has to
	Spread    *Spread   // the Spread whose Delay the elector uses
	// PreferAfter is how old a lease must be before the lock is handed to a candidate with a
	// higher priority. 0: no minimum. See DefaultPreferAfter.
	PreferAfter time.Duration
	// StartTimeout is how long etcd may take to give its first answer. Default 10s.
	StartTimeout time.Duration
	// Alive reports whether the process in a candidate's entry is still alive. It is asked
	// about processes on this host, to find out whether a name is free. nil: assume that they
	// are.
	Alive  func(etcdlock.Candidate) bool
	Logger *slog.Logger
}

// Runtime runs one singleton.
type Runtime struct {
	cfg      Config
	finished atomic.Bool
}

// New returns a Runtime. It starts nothing.
func New(cfg Config) (*Runtime, error) {
	if cfg.Client == nil || cfg.Elector == nil || cfg.Lock == nil || cfg.Work == nil || cfg.Spread == nil || cfg.Candidate.Name == "" {
		return nil, errors.New("singleton: client, lock, elector, work, spread and the candidate's name are required")
	}
	cfg.StartTimeout = cmp.Or(cfg.StartTimeout, 10*time.Second)
	cfg.Logger = cmp.Or(cfg.Logger, logging.Discard())
	return &Runtime{cfg: cfg}, nil
}

// ErrUnreachable is wrapped by Run's error if etcd did not answer at the start.
var ErrUnreachable = errors.New("etcd cannot be used")

// Run adds the candidate to the list and campaigns. If the name is taken, or etcd does not
// answer, it returns an error before it starts anything. Otherwise it returns the error of
// lease.Elector.Run.
func (r *Runtime) Run(ctx context.Context) error {
	start, cancel := context.WithTimeout(ctx, r.cfg.StartTimeout)
	defer cancel()
	if err := r.check(start); err != nil {
		return err
	}
	register, cancelRegister := context.WithTimeout(ctx, r.cfg.StartTimeout+20*time.Second)
	presence, err := r.cfg.Lock.Register(register, r.cfg.Candidate, r.cfg.Alive)
	cancelRegister()
	if err != nil {
		var taken *etcdlock.NameTakenError
		switch {
		case ctx.Err() != nil:
			return nil // stopped before the campaign
		case errors.As(err, &taken):
			return err
		}
		return fmt.Errorf("%w: %w", ErrUnreachable, err)
	}
	if err := r.clean(ctx); err != nil {
		r.withdraw(ctx, presence)
		return err
	}
	if w, ok := r.cfg.Work.(waiter); ok {
		w.StandBy()
		defer w.StopStandby()
	}
	background, stop := context.WithCancel(context.WithoutCancel(ctx))
	companions := r.startCompanions(background, presence)
	err = r.cfg.Elector.Run(ctx, r.lead)
	stop()
	companions.Wait()
	r.withdraw(ctx, presence)
	return err
}

// clean stops work that an earlier podmaster left on this host.
func (r *Runtime) clean(ctx context.Context) error {
	w, ok := r.cfg.Work.(cleaner)
	if !ok {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, r.cfg.StartTimeout)
	defer cancel()
	err := w.Clean(ctx)
	if errors.Is(err, lease.ErrUnconfirmed) {
		// That is safe: its lease has not been released, so this candidate waits until it
		// expires.
		r.cfg.Logger.Warn("what an earlier podmaster started here may still run", "err", err)
		return nil
	}
	return err
}

func (r *Runtime) withdraw(ctx context.Context, presence *etcdlock.Presence) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
	defer cancel()
	if err := presence.Withdraw(ctx); err != nil {
		r.cfg.Logger.Warn("the candidate's entry is left to expire", "err", err)
	}
}

// check waits until etcd answers, and checks that the lock's keys would not lie among those of
// another program. It does not wait after a permanent error. The first attempt is short, so that a
// mistyped address is logged soon.
func (r *Runtime) check(ctx context.Context) error {
	limit := 1500 * time.Millisecond
	for first := true; ; first, limit = false, r.cfg.StartTimeout {
		call, cancel := context.WithTimeout(ctx, limit)
		err := r.cfg.Client.Check(call)
		if err == nil {
			err = r.cfg.Lock.CheckPrefix(call)
		}
		cancel()
		if err == nil || errors.Is(err, etcdlock.ErrNotOurs) {
			return err
		}
		if etcdlock.Refused(err) {
			return fmt.Errorf("%w: %w", ErrUnreachable, err)
		}
		if first {
			r.cfg.Logger.Warn("etcd does not answer yet", "endpoints", strings.Join(r.cfg.Client.Endpoints(), ","), "err", err)
		}
		if !sleep.For(ctx, 250*time.Millisecond) {
			return fmt.Errorf("%w: %w", ErrUnreachable, err)
		}
	}
}

// startCompanions starts the parts that run beside the elector, until ctx ends. None of them may end a
// lease.
func (r *Runtime) startCompanions(ctx context.Context, presence *etcdlock.Presence) *sync.WaitGroup {
	var parts sync.WaitGroup
	parts.Go(func() {
		if err := presence.Run(ctx); err != nil {
			r.cfg.Logger.Error("this candidate is no longer listed", "err", err)
		}
	})
	parts.Go(func() { r.followList(ctx, presence) })
	if r.cfg.Notifier != nil {
		parts.Go(func() { r.cfg.Notifier.Run(ctx) })
	}
	return &parts
}

func (r *Runtime) lead(ctx context.Context, term *lease.Term) error {
	if r.cfg.Needs != nil && !r.cfg.Needs.await(ctx, r.cfg.Logger) {
		return nil
	}
	if r.cfg.Gate != nil {
		r.cfg.Gate.Open(term)
		defer r.cfg.Gate.Shut()
	}
	err := r.cfg.Work.Lead(ctx, term)
	undisturbed := ctx.Err() == nil || errors.Is(context.Cause(ctx), lease.ErrStopped) // neither a loss nor an order has ended the lease
	r.finished.Store(err == nil && undisturbed)
	return err
}

// Finished reports, after Run, whether one-shot work ran and ended successfully. The error does
// not tell: Run also returns nil if it was stopped while another candidate held the lock.
func (r *Runtime) Finished() bool { return r.finished.Load() }
