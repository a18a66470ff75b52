package process

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strconv"
	"time"

	"golang.org/x/sys/unix"
)

// SuspendDescendants sends SIGSTOP to every descendant of the calling process, except its
// companions, and returns once none of them executes anything any more. Only in a subreaper does
// that include daemons. resume continues those that it has stopped. If it returns an error, some
// may be stopped and others not.
func SuspendDescendants(ctx context.Context) (resume func(), err error) {
	var signaled []stat
	// A process may have started another one right before it stopped, which this list does not
	// have yet. So a second list must show the same.
	for quiet, pause := 0, time.Millisecond; quiet < 2; {
		all, err := ownDescendants()
		if err != nil {
			return nil, err
		}
		running := 0
		for _, s := range all {
			ours := slices.ContainsFunc(signaled, func(o stat) bool { return o.PID == s.PID && o.Start == s.Start })
			if s.stopped(ours) {
				continue
			}
			running++
			if ours {
				continue
			}
			if err := s.signal(unix.SIGSTOP); err != nil {
				return nil, err
			}
			signaled = append(signaled, s)
		}
		if running == 0 {
			quiet++
			continue
		}
		quiet = 0
		select {
		case <-ctx.Done():
			return nil, fmt.Errorf("%d processes do not stop: %w", running, ctx.Err())
		case <-time.After(pause):
			pause = min(2*pause, 20*time.Millisecond)
		}
	}
	return func() {
		for _, s := range signaled {
			_ = s.signal(unix.SIGCONT) // fails only if it has been killed
		}
	}, nil
}

// stopped reports whether the process executes nothing until it gets SIGCONT. signaled is
// whether it was sent SIGSTOP. Then a thread may still wait in the kernel, for example for a
// child that it has started with vfork and that was stopped, too. It stops before it executes
// anything else if it is the only thread, or if the kernel is already stopping all threads.
func (s stat) stopped(signaled bool) bool {
	dir := "/proc/" + strconv.Itoa(s.PID) + "/task/"
	threads, err := os.ReadDir(dir)
	if err != nil {
		return errors.Is(err, fs.ErrNotExist)
	}
	live, stopped := 0, 0
	for _, thread := range threads {
		line, err := os.ReadFile(dir + thread.Name() + "/stat")
		if err != nil {
			continue // it has ended
		}
		t, err := parseStat(line)
		switch {
		case err != nil:
			return false
		case !t.live():
		case t.State == 'T':
			live++
			stopped++
		case t.State == 'D' && signaled:
			live++
		default:
			return false
		}
	}
	return stopped > 0 || live <= 1
}
