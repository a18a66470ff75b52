package singleton

import (
	"context"
	"errors"
	"fmt"
	"os"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/hactl/hactl/internal/lease"
	"github.com/hactl/hactl/internal/units/process"
)

// supervisedCommand is a command that a supervisor starts.
type supervisedCommand struct {
	Path string   `json:"path"`
	Args []string `json:"args"`
	Env  []string `json:"env"`
	// Foreground makes the command's process group the foreground of the terminal at stdin.
	Foreground bool `json:"foreground,omitempty"`
	// Slack is how long after the deadline the kernel kills the supervisor, and with it the command,
	// if the supervisor has not acted, because it is stopped or starved. 0: never.
	Slack time.Duration `json:"slack,omitempty"`
	// Suspend is how long the command is suspended at the deadline, and again after each order,
	// until a later deadline arrives. Then it is killed. 0: it is killed at the deadline.
	Suspend time.Duration `json:"suspend,omitempty"`
	// Standby starts the command without a deadline: see Warm.
	Standby bool `json:"standby,omitempty"`
}

// runningCommand is a command that the supervisor has started.
type runningCommand struct {
	*process.Process
	slack     time.Duration
	killTimer *process.KillTimer // nil: none
	beginW    *os.File           // the other end of a standby's BeginFD

	suspends bool   // at the deadline the command is suspended, not killed
	resume   func() // continues the command; nil: the command is not suspended
	stopping bool   // the command was told to stop
}

// start starts the command, unless the deadline has passed.
func (c supervisedCommand) start(clock lease.Clock, deadline time.Duration) (*runningCommand, error) {
	r := &runningCommand{slack: c.Slack, suspends: c.Suspend > 0}
	if c.Slack > 0 {
		killTimer, err := process.NewKillTimer()
		if err != nil {
			return nil, fmt.Errorf("guard: %w", err)
		}
		r.killTimer = killTimer
	}
	if c.Foreground {
		refuseSuspend()
	}
	var extra []*os.File
	if c.Standby {
		beginR, beginW, err := os.Pipe()
		if err != nil {
			return nil, fmt.Errorf("guard: %w", err)
		}
		defer beginR.Close()
		extra, r.beginW = []*os.File{beginR}, beginW
	} else if !r.arm(clock, deadline) { // as late as possible before the fork
		return nil, errors.New("the lease had ended before the command could start")
	}
	p, err := process.Start(process.Config{
		Path: c.Path, Args: c.Args, Env: c.Env,
		Stdin: os.Stdin, Stdout: os.Stdout, Stderr: os.Stderr, ExtraFiles: extra, Foreground: c.Foreground,
	})
	if err != nil {
		return nil, err
	}
	r.Process = p
	if err := killWithParent(p.PID()); err != nil {
		return nil, errors.Join(err, r.kill())
	}
	if c.Foreground {
		go undoSuspend(p)
	}
	return r, nil
}

// arm sets the kill timer, and then reports whether the deadline is still ahead. If this process is stopped
// after that, the kernel kills both this process and the command.
func (r *runningCommand) arm(clock lease.Clock, deadline time.Duration) bool {
	r.moveKillTimer(deadline)
	return clock.Now() < deadline
}

// begin tells a standby that it may work. It returns false instead if the deadline has passed.
func (r *runningCommand) begin(clock lease.Clock, deadline time.Duration) bool {
	if !r.arm(clock, deadline) {
		return false
	}
	_, _ = r.beginW.WriteString("\n") // fails only if the command has ended, and then Done is closed
	return true
}

// killWithParent makes the kernel send SIGKILL to the command's whole process group when the supervisor
// dies. The parent-death signal would reach only the command itself, not the processes that it
// started. It works through a pipe: only the supervisor has the writing end, and when that closes,
// the kernel signals the owner of the reading end, which podmaster also keeps open.
func killWithParent(group int) error {
	switch _, err := unix.FcntlInt(parentDeathR, unix.F_SETOWN, -group); {
	case errors.Is(err, unix.ESRCH):
		return nil // the command has ended already
	case err != nil:
		return fmt.Errorf("parent-death pipe: set owner: %w", err)
	}
	if _, err := unix.FcntlInt(parentDeathR, unix.F_SETSIG, int(unix.SIGKILL)); err != nil {
		return fmt.Errorf("parent-death pipe: set signal: %w", err)
	}
	flags, err := unix.FcntlInt(parentDeathR, unix.F_GETFL, 0)
	if err == nil {
		_, err = unix.FcntlInt(parentDeathR, unix.F_SETFL, flags|unix.O_ASYNC)
	}
	if err != nil {
		return fmt.Errorf("parent-death pipe: %w", err)
	}
	return nil
}

// sendSignals sends the command the signals of an order. If the command is suspended, it stays so,
// whatever signals it gets. sendSignals returns false if the command must be killed instead, because it is
// to stop while it is suspended and may not execute anything.
func (r *runningCommand) sendSignals(o supervisorOrder) bool {
	if o.Signal != 0 {
		_ = r.SignalGroup(o.Signal) // fails only if the command has ended, and then Done is closed
	}
	if o.Stop {
		r.stopping = true
		if r.resume != nil {
			return false
		}
		_ = r.SignalGroup(syscall.SIGTERM)
		_ = r.SignalGroup(syscall.SIGCONT)
	}
	return r.resume == nil || r.stopAll() // somebody may have sent the command SIGCONT
}

// extend gives the command until a later deadline, and continues it if it is suspended, unless
// that deadline has passed, too.
func (r *runningCommand) extend(clock lease.Clock, deadline time.Duration) {
	if r.resume == nil {
		r.moveKillTimer(deadline)
		return
	}
	if clock.Now() >= deadline {
		return
	}
	if r.arm(clock, deadline) {
		r.resume()
		r.resume = nil
	}
}

// suspend suspends the command and its descendants. It returns false if they must be killed,
// because they do not stop in time, or have been suspended for as long as they may.
func (r *runningCommand) suspend() bool {
	return r.suspends && !r.stopping && r.resume == nil && r.stopAll()
}

// stopAll stops all that runs of the command and its descendants. It returns false if they do not
// stop in time.
func (r *runningCommand) stopAll() bool {
	ctx, cancel := context.WithTimeout(context.Background(), r.slack/2)
	defer cancel()
	resume, err := process.SuspendDescendants(ctx)
	if err != nil {
		return false
	}
	if before := r.resume; before != nil {
		r.resume = func() { before(); resume() }
	} else {
		r.resume = resume
	}
	return true
}

// moveKillTimer makes the kernel kill the supervisor if it has not acted soon after the deadline. Moving an
// existing kill timer cannot fail.
func (r *runningCommand) moveKillTimer(deadline time.Duration) {
	if r.killTimer != nil {
		_ = r.killTimer.Set(deadline + r.slack)
	}
}

// kill kills the command and its descendants, which are also those of the supervisor.
func (r *runningCommand) kill() error {
	_ = r.Kill()
	if r.killTimer != nil {
		_ = r.killTimer.Set(0) // disarm the timer: the supervisor is acting, which may take longer
	}
	ctx, cancel := context.WithTimeout(context.Background(), killTimeout)
	defer cancel()
	return process.KillDescendants(ctx)
}
