package child

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"syscall"
	"time"

	"github.com/hactl/hactl/internal/base/backoff"
	"github.com/hactl/hactl/internal/base/inject"
	"github.com/hactl/hactl/internal/base/latest"
	"github.com/hactl/hactl/internal/units"
	"github.com/hactl/hactl/internal/units/process"
)

// unit is one supervised unit: its specification, its state and, while it should run, its life.
type unit struct {
	name    string
	log     *slog.Logger
	env     []string // in addition to the unit's own
	maxLog  int64
	restart backoff.Backoff
	peer    func(name string) *unit // the other units, for After

	op chan struct{} // a lock, held while it contains a token, for changes of life

	mu      sync.Mutex
	spec    units.Unit
	state   units.State
	changed latest.Change // of the state, or of ended
	life    *activation   // nil: stopped
	run     *run          // nil: no process
	ended   int           // processes that ended, or could not be started
}

// activation is the time from a start command to a stop command, including all restarts in between.
type activation struct {
	ctx    context.Context // cancelled when the life ends, in the order in which units stop
	cancel context.CancelFunc
	force  chan struct{} // closed by end: do not wait after SIGTERM
	done   chan struct{}
}

func newUnit(spec units.Unit, cfg Config, peer func(string) *unit) *unit {
	return &unit{
		name:    spec.Name,
		log:     cfg.Logger.With("unit", spec.Name),
		maxLog:  cfg.MaxLog,
		restart: cfg.Restart,
		env:     []string{"NOTIFY_SOCKET=" + cfg.NotifySocket},
		peer:    peer,
		op:      make(chan struct{}, 1),
		spec:    spec,
		state:   units.State{Name: spec.Name, Active: units.Inactive, Since: time.Now()},
	}
}

// get returns the state, the number of processes that have ended, and a channel that is closed
// when either changes.
func (u *unit) get() (units.State, int, <-chan struct{}) {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.state, u.ended, u.changed.Next()
}

// currentSpec returns the specification, which Reload may replace.
func (u *unit) currentSpec() units.Unit {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.spec
}

// currentRun returns the unit's process, or nil.
func (u *unit) currentRun() *run {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.run
}

// set changes the state. Since only changes together with Active.
func (u *unit) set(change func(*units.State)) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.setLocked(change)
}

func (u *unit) setLocked(change func(*units.State)) {
	before := u.state
	change(&u.state)
	if u.state == before {
		return
	}
	if u.state.Active != before.Active {
		u.state.Since = time.Now()
		u.log.Info("unit state", "active", u.state.Active, "pid", u.state.MainPID)
	}
	u.changed.Notify()
}

// lock starts a command, and unlock ends it.
func (u *unit) lock(ctx context.Context) error {
	select {
	case u.op <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (u *unit) unlock() { <-u.op }

// begin starts a life if there is none. The caller holds the lock.
func (u *unit) begin() {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.life != nil {
		return
	}
	ctx, cancel := context.WithCancel(context.Background())
	l := &activation{ctx: ctx, cancel: cancel, force: make(chan struct{}), done: make(chan struct{})}
	u.life = l
	u.setLocked(func(s *units.State) { s.Active, s.Status = units.Activating, "" })
	go func() {
		defer close(l.done)
		defer cancel()
		u.live(l)
	}()
}

// expectAll marks units as starting before the first of them begins. Otherwise it would take the
// units that it must wait for as stopped.
func expectAll(all []*unit) {
	for _, u := range all {
		u.mu.Lock()
		if u.life == nil {
			u.setLocked(func(s *units.State) { s.Active, s.Status = units.Activating, "" })
		}
		u.mu.Unlock()
	}
}

// wanted reports whether the unit has a life that has not been ended.
func (u *unit) wanted() bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.life != nil && u.life.ctx.Err() == nil
}

// end ends the unit's life. It waits until its processes are gone or cannot be killed, or until
// ctx ends, in which case the unit is still being stopped. With force, the processes get SIGKILL
// immediately. The caller holds the lock.
func (u *unit) end(ctx context.Context, force bool) error {
	u.mu.Lock()
	l := u.life
	u.mu.Unlock()
	if l == nil {
		return nil
	}
	if force && !isClosed(l.force) {
		close(l.force)
	}
	l.cancel()
	for {
		s, _, changed := u.get()
		if isClosed(l.done) {
			u.mu.Lock()
			u.life = nil
			u.mu.Unlock()
			return nil
		}
		if s.Active == units.Failed {
			return fmt.Errorf("stop %s: pid %d %w", s.Name, s.MainPID, ErrUnkillable)
		}
		select {
		case <-l.done:
		case <-changed:
		case <-ctx.Done():
			return fmt.Errorf("stop %s: %w", s.Name, ctx.Err())
		}
	}
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// awaitActive waits until the unit is active. It returns an error if another process has ended
// since the count was before, or if the unit was stopped.
func (u *unit) awaitActive(ctx context.Context, before int) error {
	for {
		s, ended, changed := u.get()
		switch {
		case s.Active == units.Active:
			return nil
		case ended > before:
			return fmt.Errorf("start %s: %s%s (the supervisor keeps trying)", s.Name, s.LastExit, u.logHint())
		case s.Active == units.Inactive:
			return fmt.Errorf("start %s: stopped in the meantime", s.Name)
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return fmt.Errorf("start %s: still %s: %w", s.Name, s.Active, ctx.Err())
		}
	}
}

func (u *unit) logHint() string {
	if file := u.currentSpec().LogFile; file != "" {
		return ", see " + file
	}
	return ""
}

// live runs one process after the other until the life ends.
func (u *unit) live(l *activation) {
	u.awaitDependencies(l.ctx)
	pauses := u.restart
	for l.ctx.Err() == nil {
		began := time.Now()
		exit := u.runOnce(l)
		if l.ctx.Err() != nil {
			break
		}
		if time.Since(began) >= stableAfter {
			pauses.Reset()
		}
		pause := pauses.Next()
		u.log.Warn("unit ended, will restart", "err", exit, "pause", pause.Round(time.Millisecond))
		u.set(func(s *units.State) {
			s.Active, s.Status = units.Activating, fmt.Sprintf("ended (%s), restarts in %v", exit, pause.Round(time.Millisecond))
		})
		select {
		case <-time.After(pause):
			u.set(func(s *units.State) { s.Restarts++ })
		case <-l.ctx.Done():
		}
	}
	u.set(func(s *units.State) { s.Active, s.Status = units.Inactive, "" })
}

// awaitDependencies waits for the units in After, each until it is active or stopped, but for all
// together at most AfterTimeout.
func (u *unit) awaitDependencies(ctx context.Context) {
	spec := u.currentSpec()
	ctx, cancel := context.WithTimeout(ctx, spec.AfterTimeout)
	defer cancel()
	for _, name := range spec.After {
		for p := u.peer(name); p != nil; {
			s, _, changed := p.get()
			if s.Active == units.Active || s.Active == units.Inactive {
				break
			}
			u.set(func(s *units.State) { s.Status = "waits for " + name })
			select {
			case <-changed:
				continue
			case <-ctx.Done():
			}
			if errors.Is(ctx.Err(), context.DeadlineExceeded) {
				u.log.Warn("starts without the one before it", "after", name, "took", spec.AfterTimeout)
			}
			return
		}
	}
}

// signal sends sig to every process of the unit.
func (u *unit) signal(sig syscall.Signal) error {
	r := u.currentRun()
	if r == nil {
		return fmt.Errorf("%s: %w", u.name, units.ErrNotRunning)
	}
	if err := r.proc.SignalTree(sig); err != nil {
		return fmt.Errorf("signal %s: %w", u.name, err)
	}
	return nil
}

// handleNotify processes a notification if pid is the unit's main process, and reports whether it is.
func (u *unit) handleNotify(pid int, m message) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	r := u.run
	if r == nil || r.proc.PID() != pid {
		return false
	}
	r.handleNotify(m)
	u.setLocked(func(s *units.State) {
		if m.status != nil {
			s.Status = *m.status
		}
		switch {
		case m.stopping && s.Active != units.Failed:
			s.Active = units.Deactivating
		case m.ready && s.Active == units.Activating:
			s.Active = units.Active
		}
	})
	return true
}

// environ returns the complete environment of the unit's processes.
func environ(spec units.Unit, own []string, getenv func(string) string) []string {
	path := cmp.Or(getenv("PATH"), "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin")
	env := append([]string{"PATH=" + path}, spec.Env...)
	if values := getenv(inject.Variable); values != "" {
		env = append(env, inject.Variable+"="+values)
	}
	if spec.Notify || spec.WatchdogSec > 0 {
		env = append(env, own...)
	}
	if spec.WatchdogSec > 0 {
		env = append(env, fmt.Sprintf("WATCHDOG_USEC=%d", spec.WatchdogSec.Microseconds()))
	}
	return env
}

// exitOf returns why a process ended. The supervisor's own reason takes precedence.
func exitOf(reason string, e process.Exit) string {
	switch reason {
	case "":
		return e.String()
	case watchdogExpired, watchdogAsked:
		return reason
	default:
		return reason + ": " + e.String()
	}
}
