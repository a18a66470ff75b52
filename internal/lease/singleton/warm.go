package singleton

import (
	"context"
	"errors"
	"time"

	"github.com/hactl/hactl/internal/base/backoff"
	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/lease"
)

// BeginFD is the file descriptor from which the command of a Warm reads one byte when its lease begins.
const BeginFD = 3

// standbyProbeFactor is how many times more health probes a standby may fail than a holder. Nobody waits for
// a standby, and each start loads the servers from which the standby fills its caches.
const standbyProbeFactor = 10

// successorFirst is how long a candidate whose lease has ended waits before it starts a standby. Filling its
// caches loads the servers, which the next holder needs just then.
const successorFirst = 2 * time.Second

// Warm is a Child whose command also runs while the candidate waits. The command must have no effect
// until it has read a byte from BeginFD. The supervisor only sends that once it enforces the lease's
// deadline. A process serves at most one lease, and gets no PODMASTER_TOKEN.
type Warm struct {
	child   *Child
	crashes budget        // across leases, because each crash ends a lease
	rest    time.Duration // successorFirst

	cancel  context.CancelFunc // ends keep
	standby chan standby       // what keep leaves
}

// standby is a command that waits for a lease. The zero value is none.
type standby struct {
	*supervised
	answered bool // the command has been healthy, so its start is over
}

// NewWarm returns a Warm for c's command. It starts nothing.
func NewWarm(c *Child) *Warm {
	return &Warm{child: c, crashes: budget{limit: c.cfg.CrashBudget, window: c.cfg.CrashWindow}, rest: successorFirst}
}

// StandBy keeps the command running until the next lease begins, or StopStandby is called.
func (w *Warm) StandBy() { w.standByAfter(0) }

func (w *Warm) standByAfter(wait time.Duration) {
	ctx, cancel := context.WithCancel(context.Background())
	left := make(chan standby, 1)
	w.cancel, w.standby = cancel, left
	go func() { left <- w.keep(ctx, wait) }()
}

// StopStandby kills the command that waits, if there is one.
func (w *Warm) StopStandby() {
	if s := w.take(); s.supervised != nil {
		_ = s.kill() // what is left of a standby has no effect
	}
}

// take ends StandBy, and returns the command that waits.
func (w *Warm) take() standby {
	if w.cancel == nil {
		return standby{}
	}
	w.cancel()
	w.cancel = nil
	return <-w.standby
}

// Lead lets the command work for one lease: see lease.Elector.Run. When the command ends, the lock is
// handed over, because the other candidates' commands are ready sooner than a new process here.
func (w *Warm) Lead(ctx context.Context, term *lease.Term) error {
	p := w.child.policy()
	p.handOver = &w.crashes
	err := p.lead(ctx, term, "the command", w.runOnce)
	if !errors.Is(context.Cause(ctx), lease.ErrStopped) {
		w.standByAfter(w.rest)
	}
	return err
}

func (w *Warm) runOnce(ctx context.Context, term *lease.Term) (runResult, error) {
	c, s := w.child, w.take()
	if s.supervised == nil {
		var err error
		if s.supervised, err = w.start(ctx); err != nil {
			return notStarted(err)
		}
	}
	deadline, _ := term.Deadline()
	if err := s.send(supervisorOrder{Begin: true, Deadline: deadline - c.margin(), Orphan: c.orphan(term)}); err != nil {
		return notStarted(errors.Join(err, s.kill()))
	}
	health := c.cfg.Health
	if s.answered {
		health = health.with(func(cfg *HealthConfig) { cfg.Grace = 0 })
	}
	return c.supervise(ctx, term, s.supervised, health)
}

func (w *Warm) start(ctx context.Context) (*supervised, error) {
	command := w.child.command()
	command.Standby, command.Foreground = true, false
	return startSupervised(ctx, w.child.cfg.Supervisor, supervisorJob{Command: &command}, nil)
}

// keep waits, then starts the command again and again until ctx ends, and returns the standby that runs then.
func (w *Warm) keep(ctx context.Context, wait time.Duration) standby {
	cfg, clock := w.child.cfg, lease.Boottime{}
	pause := backoff.Backoff{Base: DefaultRestartPause, Max: time.Minute}
	for sleep.For(ctx, wait) {
		start := clock.Now()
		started, err := w.start(ctx)
		if err == nil {
			cfg.Logger.Info("the command stands by", "pid", started.pid)
			s := standby{supervised: started}
			if err = w.watch(ctx, &s); err == nil {
				return s
			}
		}
		if ctx.Err() != nil {
			break
		}
		if clock.Now()-start > cfg.CrashWindow {
			pause.Reset()
		}
		wait = pause.Next()
		cfg.Logger.Warn("the standby ended and is restarted", "how", err, "pause", wait)
	}
	return standby{}
}

// watch returns nil when ctx ends. If the command ends or is unhealthy before, it returns how, once the
// command is dead.
func (w *Warm) watch(ctx context.Context, s *standby) error {
	ctx, cancel := context.WithCancel(ctx)
	sick, probing := make(chan error, 1), make(chan struct{})
	defer func() { cancel(); <-probing }()
	go func() {
		defer close(probing)
		if h := w.child.cfg.Health; h != nil {
			patient := h.with(func(cfg *HealthConfig) { cfg.Fails *= standbyProbeFactor })
			patient.watch(ctx, sick, func(err error) { s.answered = s.answered || err == nil }, nil)
		}
	}()
	select {
	case <-ctx.Done():
		return nil
	case err := <-sick:
		return errors.Join(err, s.kill())
	case r, ok := <-s.ended:
		end, err := w.child.ended(s.supervised, r, ok)
		return errors.Join(errors.New(end.String()), err)
	}
}
