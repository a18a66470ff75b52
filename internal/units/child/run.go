package child

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"github.com/hactl/hactl/internal/base/latest"
	"github.com/hactl/hactl/internal/units"
	"github.com/hactl/hactl/internal/units/process"
)

// run is one process of a unit, from start to exit. The unit's mutex protects its fields.
type run struct {
	spec     units.Unit
	proc     *process.Process
	wake     chan struct{} // signals a change of the fields below
	ready    bool
	stopping time.Time     // when it sent STOPPING=1
	ping     time.Time     // of the last WATCHDOG=1 or READY=1
	period   time.Duration // of the watchdog; 0: none
	startBy  time.Time
	trigger  bool // it asked the watchdog to kill it
}

// handleNotify applies a message.
func (r *run) handleNotify(m message) {
	now := time.Now()
	if m.ready && !r.ready {
		r.ready, r.ping = true, now
	}
	if m.ping {
		r.ping = now
	}
	if m.stopping && r.stopping.IsZero() {
		r.stopping = now
	}
	if m.extend > 0 && now.Add(m.extend).After(r.startBy) {
		r.startBy = now.Add(m.extend)
	}
	if m.watchdog > 0 && r.period > 0 {
		r.period = m.watchdog
	}
	r.trigger = r.trigger || m.trigger
	latest.Wake(r.wake)
}

// The reasons of due that get their own treatment.
const (
	startTimeout    = "start timeout"
	watchdogExpired = "watchdog"
	watchdogAsked   = "watchdog (asked for by the process)"
)

// due returns the next time at which the supervisor must act if the process sends nothing, and
// why. If the reason is empty, there is none.
func (r *run) due() (at time.Time, reason string) {
	switch {
	case !r.stopping.IsZero():
		return r.stopping.Add(r.spec.StopTimeout), "stop timeout"
	case r.trigger:
		return r.ping, watchdogAsked
	case !r.ready:
		return r.startBy, startTimeout
	case r.period > 0:
		return r.ping.Add(r.period), watchdogExpired
	default:
		return time.Time{}, ""
	}
}

// late is how late a timer may fire before the supervisor has to assume that it was stopped
// itself in the meantime.
const late = 50 * time.Millisecond

// runOnce starts the unit's process, and returns why it ended, after all of its processes are
// gone. It stops the process when the life ends.
func (u *unit) runOnce(l *activation) string {
	r, err := u.launch()
	if err != nil {
		u.finish(l, err.Error())
		return err.Error()
	}
	reason := u.watch(l, r)
	exit := exitOf(reason, r.proc.Wait())
	left, cancel := context.WithTimeout(context.Background(), killGrace)
	defer cancel()
	if err := r.proc.KillRemaining(left); err != nil {
		u.log.Error("processes left behind", "err", err)
	}
	u.finish(l, exit)
	return exit
}

// launch starts the process. It holds the unit's mutex until run is set, so that a notification
// that is sent immediately finds it.
func (u *unit) launch() (*run, error) {
	u.mu.Lock()
	defer u.mu.Unlock()
	spec := u.spec
	cfg := process.Config{Path: spec.Exec[0], Args: spec.Exec[1:], Env: environ(spec, u.env, os.Getenv), TimerSlack: units.TimerSlack}
	if spec.LogFile != "" {
		f, err := openLog(spec.LogFile, u.maxLog)
		if err != nil {
			return nil, err
		}
		defer f.Close()
		cfg.Stdout, cfg.Stderr = f, f
	}
	p, err := process.Start(cfg)
	if err != nil {
		return nil, err
	}
	now := time.Now()
	u.run = &run{
		spec: spec, proc: p, wake: make(chan struct{}, 1),
		ready: !spec.Notify, ping: now, period: spec.WatchdogSec, startBy: now.Add(spec.StartTimeout),
	}
	u.setLocked(func(s *units.State) {
		s.Active, s.Status, s.MainPID = units.Activating, "", p.PID()
		if !spec.Notify {
			s.Active = units.Active
		}
	})
	return u.run, nil
}

// finish records that a process ended, or could not be started.
func (u *unit) finish(l *activation, exit string) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.run = nil
	u.ended++
	u.setLocked(func(s *units.State) {
		s.MainPID, s.LastExit, s.Status = 0, exit, ""
		s.Active = units.Activating
		if l.ctx.Err() != nil {
			s.Active = units.Deactivating // live decides what comes next
		}
	})
	u.changed.Notify() // because the same failure twice does not change the state
}

// watch returns when the main process has ended. reason is not empty if the supervisor killed it.
func (u *unit) watch(l *activation, r *run) (reason string) {
	for {
		u.mu.Lock()
		at, what := r.due()
		u.mu.Unlock()
		var due <-chan time.Time
		if what != "" {
			due = time.After(time.Until(at))
		}
		select {
		case <-r.proc.Done():
			return ""
		case <-l.ctx.Done():
			return u.stop(l, r)
		case <-r.wake:
		case <-due:
			if !u.overdue(r, at) {
				continue
			}
			if what == startTimeout {
				if more := u.stop(l, r); more != "" {
					return what + ", " + more
				}
				return what
			}
			u.log.Error("unit is killed", "err", what)
			u.kill(r)
			return what
		}
	}
}

// overdue reports whether the process has really missed its deadline. If the timer fired late,
// the supervisor itself was not running, and there may be unread messages, so the process gets a
// little more time.
func (u *unit) overdue(r *run, at time.Time) bool {
	if time.Since(at) > late {
		select {
		case <-r.proc.Done():
		case <-time.After(late):
		}
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	now, what := r.due()
	return what != "" && !now.After(at)
}

// stop ends the process with SIGTERM, and with SIGKILL after StopTimeout or if the life is ended
// by force. It returns when the main process has ended. reason is not empty if it had to be
// killed.
func (u *unit) stop(l *activation, r *run) (reason string) {
	u.set(func(s *units.State) { s.Active = units.Deactivating })
	if !isClosed(l.force) {
		_ = r.proc.SignalGroup(syscall.SIGTERM)
		_ = r.proc.SignalGroup(syscall.SIGCONT) // because a stopped process could not exit
	}
	select {
	case <-r.proc.Done():
		return ""
	case <-l.force:
	case <-time.After(r.spec.StopTimeout):
		reason = "stop timeout"
		u.log.Error("unit is killed", "err", reason)
	}
	u.kill(r)
	return reason
}

// kill kills all processes of r, and returns when the main one has ended. If that takes longer
// than killGrace, the unit's state says so.
func (u *unit) kill(r *run) {
	u.set(func(s *units.State) { s.Active = units.Deactivating })
	if err := r.proc.SignalTree(syscall.SIGKILL); err != nil {
		u.log.Error("kill", "err", err)
	}
	select {
	case <-r.proc.Done():
		return
	case <-time.After(killGrace):
	}
	u.log.Error("unit does not end", "pid", r.proc.PID(), "err", ErrUnkillable)
	u.set(func(s *units.State) {
		s.Active, s.Status = units.Failed, fmt.Sprintf("pid %d %v", r.proc.PID(), ErrUnkillable)
	})
	<-r.proc.Done()
}

// openLog opens path for appending, and creates its directory. If the file has reached limit bytes,
// it is first renamed to path.1, which replaces an older one.
func openLog(path string, limit int64) (*os.File, error) {
	if err := os.MkdirAll(filepath.Dir(path), 0o750); err != nil {
		return nil, fmt.Errorf("open log: %w", err)
	}
	info, err := os.Stat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
	case err != nil:
		return nil, fmt.Errorf("open log: %w", err)
	case info.Mode().IsRegular() && info.Size() >= limit:
		if err := os.Rename(path, path+".1"); err != nil {
			return nil, fmt.Errorf("rotate log: %w", err)
		}
	}
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o640)
	if err != nil {
		return nil, fmt.Errorf("open log: %w", err)
	}
	return f, nil
}
