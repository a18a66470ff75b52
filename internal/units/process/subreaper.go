package process

import (
	"context"
	"fmt"
	"os"
	"slices"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/hactl/hactl/internal/base/linux"
)

// BecomeSubreaper makes the calling process the new parent of every descendant that loses its
// own, instead of PID 1. So a process that daemonizes remains a descendant. Children do not
// inherit this.
func BecomeSubreaper() error {
	if err := linux.Prctl(linux.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0); err != nil {
		return fmt.Errorf("become subreaper: %w", err)
	}
	return nil
}

// companions has the PIDs of the running processes with Config.Companion.
var companions sync.Map

func companion(s stat) bool {
	_, ok := companions.Load(s.PID)
	return ok
}

// KillDescendants sends SIGKILL to every descendant of the calling process, except its
// companions, until none is alive or ctx ends. Only in a subreaper does that include daemons.
func KillDescendants(ctx context.Context) error {
	return killUntilNone(ctx, ownDescendants)
}

func ownDescendants() ([]stat, error) {
	self := os.Getpid()
	all, err := scanBelow(self)
	if err != nil {
		return nil, err
	}
	return descendants(all, func(s stat) bool { return s.PPID == self && !companion(s) }), nil
}

// ReapOrphans reaps zombies that became children of this subreaper. It leaves the processes in
// own, which may be nil, to their owners. It does not block, and returns how many it has
// reaped.
func ReapOrphans(own ...*Process) int {
	self := os.Getpid()
	all, err := scanBelow(self)
	if err != nil {
		return 0
	}
	n := 0
	for _, s := range all {
		if s.PPID != self || s.live() || companion(s) || slices.ContainsFunc(own, func(p *Process) bool { return p != nil && p.pid == s.PID }) {
			continue
		}
		if pid, _ := unix.Wait4(s.PID, nil, unix.WNOHANG, nil); pid == s.PID {
			n++
		}
	}
	return n
}
