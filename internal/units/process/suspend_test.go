package process

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/hactl/hactl/internal/base/linux"
)

// suspender suspends a shell, a child of it and a daemon, which write all the time, and lets
// them continue. A process that somebody else has stopped must remain stopped.
func suspender() error {
	if err := BecomeSubreaper(); err != nil {
		return err
	}
	// In memory: a write that waits for a disk would still complete after the writer has stopped.
	dir, err := os.MkdirTemp("/dev/shm", "suspender")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	defer func() { _ = KillDescendants(context.Background()) }() // after a failure, the writers would run for ever
	const write = `while :; do echo x >>"$0"; sleep 0.002; done`
	shell, err := Start(Config{Path: "sh", Args: []string{"-c", fmt.Sprintf(`cd %s; setsid sh -c '%s' daemon & sh -c '%[2]s' child & sh -c '%[2]s' shell`, dir, write)}})
	if err != nil {
		return err
	}
	other, err := Start(Config{Path: "sleep", Args: []string{"1000"}})
	if err != nil {
		return err
	}
	if err := other.Signal(unix.SIGSTOP); err != nil {
		return err
	}
	written := func() (sizes [3]int64) {
		for i, name := range []string{"daemon", "child", "shell"} {
			if st, err := os.Stat(filepath.Join(dir, name)); err == nil {
				sizes[i] = st.Size()
			}
		}
		return sizes
	}
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
	defer cancel()
	allWrite := func(from [3]int64) error {
		for {
			if now := written(); now[0] > from[0] && now[1] > from[1] && now[2] > from[2] {
				return nil
			}
			select {
			case <-ctx.Done():
				return fmt.Errorf("not all write: %v, then %v", from, written())
			case <-time.After(time.Millisecond):
			}
		}
	}
	if err := allWrite(written()); err != nil {
		return err
	}
	// A signal only takes effect when its process next runs.
	if err := linux.Waitid(linux.P_PID, other.PID(), &linux.Siginfo{}, unix.WSTOPPED|unix.WNOWAIT, nil); err != nil {
		return err
	}
	for range 20 { // at any moment of a fork
		resume, err := SuspendDescendants(ctx)
		if err != nil {
			return err
		}
		before := written()
		companion, err := Start(Config{Path: "sleep", Args: []string{"0.02"}, Companion: true})
		if err != nil {
			return err
		}
		companion.Wait()
		if now := written(); now != before {
			return fmt.Errorf("written while suspended: %v, then %v", before, now)
		}
		resume()
		if err := allWrite(before); err != nil {
			return err
		}
	}
	if s, err := readStat(other.PID()); err != nil || s.State != 'T' {
		return fmt.Errorf("the process that was stopped before: %+v, %w", s, err)
	}
	if err := KillDescendants(ctx); err != nil {
		return err
	}
	shell.Wait()
	other.Wait()
	fmt.Println("clean")
	return nil
}

func TestSuspendDescendants(t *testing.T) {
	p, out := start(t, Config{Path: os.Args[0], Env: role("suspender")})
	said, _ := out.ReadString('\n')
	if end := p.Wait(); strings.TrimSpace(said) != "clean" || !end.OK() {
		t.Errorf("said %q, ended by %v", said, end)
	}
}
