package process

import (
	"context"
	"errors"
	"fmt"
	"os"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// Signal sends sig only to the process itself. It returns os.ErrProcessDone if that has ended.
func (p *Process) Signal(sig syscall.Signal) error { return p.kill(p.pid, sig) }

// SignalGroup sends sig to every process in the group. It returns os.ErrProcessDone if the
// leader has ended.
func (p *Process) SignalGroup(sig syscall.Signal) error { return p.kill(-p.pid, sig) }

func (p *Process) kill(pid int, sig syscall.Signal) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.reaped {
		return os.ErrProcessDone
	}
	err := unix.Kill(pid, sig)
	if errors.Is(err, unix.ESRCH) {
		return os.ErrProcessDone
	}
	return err
}

// SignalTree sends sig to the group and to every descendant that has left it. It returns the
// errors for processes that are still alive.
func (p *Process) SignalTree(sig syscall.Signal) error {
	err := p.SignalGroup(sig)
	if errors.Is(err, os.ErrProcessDone) {
		err = nil
	}
	rest, scanErr := p.remaining()
	err = errors.Join(err, scanErr)
	for _, s := range rest {
		if s.PGID != p.pid {
			err = errors.Join(err, s.signal(sig))
		}
	}
	return err
}

// SignalGrandchildren sends sig to the descendants of any process, but not to its children, and returns
// how many got it. If the process runs a guard, these are what that guards.
func SignalGrandchildren(pid int, sig syscall.Signal) (int, error) {
	if pid <= 1 { // 0 is no process, but the parent of PID 1
		return 0, fmt.Errorf("pid %d: %w", pid, os.ErrProcessDone)
	}
	all, err := scan()
	if err != nil {
		return 0, err
	}
	child := map[int]bool{}
	for _, s := range all {
		child[s.PID] = s.PPID == pid
	}
	n := 0
	for _, s := range descendants(all, func(s stat) bool { return child[s.PPID] }) {
		err = errors.Join(err, s.signal(sig))
		n++
	}
	return n, err
}

// Kill sends SIGKILL to the group; it does not wait.
func (p *Process) Kill() error {
	err := p.SignalGroup(unix.SIGKILL)
	if errors.Is(err, os.ErrProcessDone) {
		return nil
	}
	return err
}

// Stop sends SIGTERM to the group, and SIGKILL if the leader is still running after grace or
// when ctx ends. It returns when the leader was reaped. It continues a stopped process
// (SIGSTOP), so that this can end by itself.
func (p *Process) Stop(ctx context.Context, grace time.Duration) Exit {
	_ = p.SignalGroup(unix.SIGTERM)
	_ = p.SignalGroup(unix.SIGCONT)
	select {
	case <-p.done:
		return p.Exit()
	case <-time.After(grace):
	case <-ctx.Done():
	}
	_ = p.Kill()
	return p.Wait()
}

// Remaining returns the live processes that came from this one: its group, its descendants, and
// daemons with its mark in their environment. Zombies do not count. The list may be empty
// before Done is closed.
func (p *Process) Remaining() ([]int, error) {
	rest, err := p.remaining()
	return pidsOf(rest), err
}

// KillRemaining sends SIGKILL to everything that Remaining lists until nothing is left. If ctx
// ends first, it returns an error with the PIDs.
func (p *Process) KillRemaining(ctx context.Context) error {
	return killUntilNone(ctx, p.remaining)
}

func (p *Process) remaining() ([]stat, error) {
	all, err := scan()
	if err != nil {
		return nil, err
	}
	p.mu.Lock()
	reaped := p.reaped
	p.mu.Unlock()
	return descendants(all, func(s stat) bool {
		// After the leader was reaped, the group's number may have been reused.
		inGroup := s.PID == p.pid || s.PGID == p.pid
		inOurGroup := inGroup && !reaped
		return inOurGroup || hasMark(s.PID, p.mark)
	}), nil
}
