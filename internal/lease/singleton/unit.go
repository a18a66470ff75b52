package singleton

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/hactl/hactl/internal/base/logging"
	"github.com/hactl/hactl/internal/lease"
	"github.com/hactl/hactl/internal/units/process"
	"github.com/hactl/hactl/internal/units/systemd"
)

// unitStopTimeout is how long a unit's stop commands may take at a lease's deadline, before the
// whole unit is killed.
const unitStopTimeout = 100 * time.Millisecond

// UnitConfig is a systemd unit that runs while the lock is held.
type UnitConfig struct {
	Unit        string // UNIT.service; it must exist and not be enabled
	Key, Holder string // for the unit's environment

	StopTime  time.Duration // the lease's; see ChildConfig
	StopGrace time.Duration // how long the unit's own stop may take if the lease is not lost. Default 10s.

	OneShot     bool // see ChildConfig
	CrashBudget int
	CrashWindow time.Duration
	Health      *Health

	Orphan func(token int64) json.RawMessage
	Logger *slog.Logger
	Events Events
}

// Unit starts and stops a systemd unit. Its method Lead is for lease.Elector.Run.
//
// Three things end the unit if this process cannot: the supervisor, which runs in its own unit, at
// the lease's deadline or when this process dies; systemd, which stops units that are bound to
// ours when ours ends, at the latest by its watchdog; and the ExecStopPost= of our unit, which
// kills the unit if that stop hangs.
type Unit struct {
	cfg   UnitConfig
	self  string // this binary, for the supervisor
	bound *systemd.Bound
	pid   atomic.Int64
}

// NewUnit returns an error if the unit does not exist or cannot be bound to ours. It changes
// nothing.
func NewUnit(ctx context.Context, cfg UnitConfig) (*Unit, error) {
	cfg.StopGrace = cmp.Or(cfg.StopGrace, DefaultStopGrace)
	cfg.StopTime = cmp.Or(cfg.StopTime, lease.DefaultStopTime)
	cfg.CrashBudget = cmp.Or(cfg.CrashBudget, DefaultCrashBudget)
	cfg.CrashWindow = cmp.Or(cfg.CrashWindow, DefaultCrashWindow)
	self, err := systemd.Executable()
	if err != nil {
		return nil, err
	}
	cfg.Logger = cmp.Or(cfg.Logger, logging.Discard())
	bound, err := systemd.NewBound(ctx, systemd.BindConfig{Unit: cfg.Unit, StopTimeout: cfg.StopGrace, Logger: cfg.Logger})
	if err != nil {
		return nil, err
	}
	return &Unit{cfg: cfg, self: self, bound: bound}, nil
}

// Close ends the connection to systemd.
func (u *Unit) Close() { u.bound.Close() }

// Target identifies the unit for a process that must end it in our place.
func (u *Unit) Target() systemd.Target { return u.bound.Target() }

// Bound returns our own unit, to which the unit is bound. If this process runs in no unit, it
// is empty, and the supervisor is the only dead man's switch.
func (u *Unit) Bound() string { return u.bound.Own() }

// PID is the unit's main process; 0: none.
func (u *Unit) PID() int { return int(u.pid.Load()) }

// Clean binds the unit to ours, and stops it, because it may run only where the lock is held.
func (u *Unit) Clean(ctx context.Context) error {
	if err := u.bound.Bind(ctx); err != nil {
		return err
	}
	if err := u.bound.Target().Forbid(); err != nil {
		return err
	}
	s, err := u.bound.State(ctx)
	if err != nil || s.Ended {
		return err
	}
	u.cfg.Logger.Warn("the unit runs without the lock and is stopped", "active", s.Active)
	return u.stop(ctx, u.cfg.StopGrace, nil)
}

// Lead runs the unit for one lease: see lease.Elector.Run.
func (u *Unit) Lead(ctx context.Context, term *lease.Term) error {
	p := policy{oneShot: u.cfg.OneShot, budget: u.cfg.CrashBudget, window: u.cfg.CrashWindow, log: u.cfg.Logger, failed: u.cfg.Events.Failed}
	return p.lead(ctx, term, "the unit", u.runOnce)
}

// runOnce runs the unit under a supervisor until it ends. It returns when all its processes are dead, or
// lease.ErrUnconfirmed if that is not certain.
func (u *Unit) runOnce(ctx context.Context, term *lease.Term) (runResult, error) {
	deadline, _ := term.Deadline()
	margin := u.cfg.StopTime / 2
	job := supervisorJob{Deadline: deadline - margin, Unit: &supervisedUnit{Target: u.bound.Target(), Env: []string{
		"PODMASTER_TOKEN=" + strconv.FormatInt(term.Token(), 10), "PODMASTER_KEY=" + u.cfg.Key, "PODMASTER_HOLDER=" + u.cfg.Holder,
	}}}
	if u.cfg.Orphan != nil {
		job.Orphan = u.cfg.Orphan(term.Token())
	}
	sup, err := startSupervisedInUnit(ctx, u.bound.StartHelper, u.self, u.cfg.Unit, job)
	if err != nil {
		return notStarted(err)
	}
	background, stop := context.WithCancel(context.WithoutCancel(ctx))
	defer stop()
	go sup.follow(background, term, margin, nil)
	end := u.run(ctx, background, sup)
	u.pid.Store(0)
	call(u.cfg.Events.Ended, end.String())
	grace := u.cfg.StopGrace
	if errors.Is(context.Cause(ctx), lease.ErrLost) {
		grace = u.cfg.StopTime / 4
	}
	if err := u.stop(ctx, grace, term.Lost()); err != nil {
		sup.close() // the supervisor keeps trying, and does not release the lock either
		return runResult{}, fmt.Errorf("%w: %w", lease.ErrUnconfirmed, err)
	}
	_ = sup.send(supervisorOrder{Disarm: true})
	return end, sup.finish(u.cfg.StopTime)
}

// run starts the unit and waits until it has ended, or must end. background lasts longer than ctx.
func (u *Unit) run(ctx, background context.Context, sup *supervised) runResult {
	starting, cancel := context.WithCancel(background)
	defer cancel()
	started := make(chan error, 1)
	go func() { started <- u.bound.Start(starting) }()
	select {
	case err := <-started:
		if err != nil {
			return noStatus(err.Error())
		}
	case <-sup.ended:
		cancel()
		return noStatus("the supervisor ended, and the unit with it: " + fmt.Sprint(<-started))
	case <-ctx.Done():
		cancel()
		// Wait for the start to return, so that the unit cannot start after the stop.
		return noStatus(fmt.Sprintf("stopped while it started: %v", <-started))
	}
	changed := make(chan struct{}, 1)
	go func() {
		if err := u.bound.Watch(background, changed); err != nil {
			u.cfg.Logger.Warn("systemd reports no changes of the unit; it is asked regularly instead", "err", err)
		}
	}()
	return u.await(ctx, background, sup, changed)
}

// unitEvery is how often systemd is asked for the unit's state if it reports no change.
const unitEvery = 2 * time.Second

// await returns when the unit has ended on its own, or must end.
func (u *Unit) await(ctx, background context.Context, sup *supervised, changed <-chan struct{}) runResult {
	sick := make(chan error, 1)
	if u.cfg.Health != nil {
		go u.cfg.Health.watch(background, sick, u.cfg.Events.Health, nil)
	}
	tick := time.NewTicker(unitEvery)
	defer tick.Stop()
	for logged := false; ; {
		s, err := u.bound.State(background)
		switch {
		case err != nil: // systemd is busy, or its bus does not answer: the unit may still be running
			u.cfg.Logger.Warn("systemd does not report the unit's state", "err", err)
		case s.Ended && s.OK:
			return runResult{}
		case s.Ended:
			e := runResult{Exit: process.Exit{Code: s.Code, Signal: s.Signal}}
			if e.Exit.OK() {
				e.why = "failed: " + s.LastExit
			}
			return e
		default:
			u.pid.Store(int64(s.MainPID))
			if !logged {
				logged = true
				u.cfg.Logger.Info("the unit runs", "pid", s.MainPID)
				call(u.cfg.Events.Started, s.MainPID)
			}
		}
		select {
		case <-changed:
		case <-tick.C:
		case err := <-sick:
			return noStatus("unhealthy: " + err.Error())
		case <-sup.ended:
			return noStatus("the supervisor ended, and the unit with it")
		case <-ctx.Done():
			return noStatus("stopped")
		}
	}
}

// stop lets systemd stop the unit, and kills it after grace, or earlier if the lease is lost. It
// returns nil when all its processes are dead.
func (u *Unit) stop(ctx context.Context, grace time.Duration, lost <-chan struct{}) error {
	polite, cancel := context.WithTimeout(context.WithoutCancel(ctx), grace)
	defer cancel()
	if grace > u.cfg.StopTime { // otherwise grace is short because the lease is already lost
		go cancelAfterLoss(polite, cancel, lost, u.cfg.StopTime/4)
	}
	err := u.bound.Stop(polite)
	if err == nil {
		return nil
	}
	if polite.Err() == nil {
		u.cfg.Logger.Warn("the unit's stop failed; it is killed", "err", err)
	}
	kill, cancelKill := context.WithTimeout(context.WithoutCancel(ctx), reapTimeout)
	defer cancelKill()
	return systemd.End(kill, u.bound.Target(), 0)
}
