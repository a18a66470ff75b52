// Package handover passes a balancer's listening sockets to its successor, so that an upgrade refuses
// no connection.
//
//	predecessor ──StartSuccessor──▶ intermediate process ──Detached──▶ successor ──Inherited, ready──▶ predecessor
//
// The environment variables and the pipe are a format: the two processes may be of different releases.
package handover

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/hactl/hactl/internal/base/ondisk"
)

// The environment variables for a successor.
const (
	envInherit = "HACTL_LB_INHERIT" // the number of listening sockets, from file descriptor 3 on
	envReady   = "HACTL_LB_READY"   // a pipe, through which the successor says that it has started, and that it serves
	envDetach  = "HACTL_LB_DETACH"  // set for the process that only starts the successor

	envWatchdogPID = "WATCHDOG_PID" // set by systemd: the process that must ping its watchdog
)

const (
	firstFD    = 3
	maxSockets = 64
)

// inheritance returns the number of inherited sockets from the environment: 0 without a
// predecessor. The pipe has the next file descriptor.
func inheritance() (sockets int, err error) {
	text := os.Getenv(envInherit)
	if text == "" {
		return 0, nil
	}
	n, err := strconv.Atoi(text)
	pipe, err2 := strconv.Atoi(os.Getenv(envReady))
	if err := errors.Join(err, err2); err != nil || n < 1 || n > maxSockets || pipe != firstFD+n {
		return 0, fmt.Errorf("sockets from a predecessor: wrong environment: %w", err)
	}
	return n, nil
}

// Inherited returns the sockets of a predecessor, and a function to call when this process
// serves. Both are nil without a predecessor. Call Detached first.
func Inherited() (files []*os.File, ready func(), err error) {
	n, err := inheritance()
	_, _ = os.Unsetenv(envInherit), os.Unsetenv(envReady)
	if err != nil || n == 0 {
		return nil, nil, err
	}
	for i := range n {
		files = append(files, os.NewFile(uintptr(firstFD+i), "inherited "+strconv.Itoa(i)))
	}
	p := os.NewFile(uintptr(firstFD+n), "ready")
	_, _ = fmt.Fprintln(p, os.Getpid())
	return files, func() {
		_, _ = fmt.Fprintln(p, "ready")
		_ = p.Close()
	}, nil
}

// Detached starts the successor if this process was started by StartSuccessor for that purpose only.
// It then returns true, and the process should exit. A program that can be a successor must
// call it first.
//
// The process in between makes the successor an orphan, and so a child of systemd, before
// systemd is told that it is the new main process. systemd waits only for its own children when
// the unit is stopped, and kills other processes at once.
func Detached() (bool, error) {
	if os.Getenv(envDetach) == "" {
		return false, nil
	}
	_ = os.Unsetenv(envDetach)
	_ = os.Unsetenv(envWatchdogPID) // a predecessor of an older version does not unset it
	n, err := inheritance()
	if err != nil || n == 0 {
		return true, fmt.Errorf("start a successor: %w", errors.Join(err, errors.New("no sockets")))
	}
	self, err := Program()
	if err != nil {
		return true, fmt.Errorf("start a successor: %w", err)
	}
	cmd := exec.Command(self, os.Args[1:]...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, os.Stdout, os.Stderr
	for i := range n + 1 {
		cmd.ExtraFiles = append(cmd.ExtraFiles, os.NewFile(uintptr(firstFD+i), "inherited"))
	}
	if err := cmd.Start(); err != nil {
		return true, fmt.Errorf("start a successor: %w", err)
	}
	return true, cmd.Process.Release()
}

// Program returns the path by which this program was started, where its upgrade will be. Call
// it at the start: os.Executable alone would follow a file that was renamed, and resolve a link
// that is switched by the upgrade.
func Program() (string, error) {
	path := os.Args[0]
	if os.Getenv(envInherit) != "" && filepath.IsAbs(path) { // from the predecessor; the file may have been replaced again
		return path, nil
	}
	if found, err := exec.LookPath(path); err == nil {
		path = found
	}
	path, err := filepath.Abs(path)
	if err == nil && ondisk.Same(path, "/proc/self/exe") {
		return path, nil
	}
	self, err := os.Executable()
	if err != nil {
		return "", fmt.Errorf("find this binary: %w", err)
	}
	return strings.TrimSuffix(self, " (deleted)"), nil
}

// CheckProgram returns an error if the program at path cannot be executed.
func CheckProgram(path string) error {
	fi, err := os.Stat(path)
	if err == nil && fi.IsDir() {
		err = fmt.Errorf("%s is a directory", path)
	}
	if err == nil {
		if err = unix.Faccessat(unix.AT_FDCWD, path, unix.X_OK, unix.AT_EACCESS); err != nil { // with its capabilities
			err = fmt.Errorf("execute %s: %w", path, err)
		}
	}
	if err != nil {
		return fmt.Errorf("the binary on disk: %w", err)
	}
	return nil
}

// StartSuccessor starts cmd, another load balancer, with the listening sockets, and returns its PID
// once it also serves from them. It is not a child of this process; see Detached. If it exits
// or does not serve within timeout, it is killed, and nothing has changed.
func StartSuccessor(ctx context.Context, cmd *exec.Cmd, sockets []*os.File, timeout time.Duration) (pid int, err error) {
	r, w, err := os.Pipe()
	if err != nil {
		return 0, fmt.Errorf("start a successor: %w", err)
	}
	defer r.Close()
	cmd.ExtraFiles = append(append([]*os.File(nil), sockets...), w)
	// systemd's watchdog will wait for the successor, which pings it only if this variable does
	// not name another process.
	env := slices.DeleteFunc(cmd.Environ(), func(v string) bool { return strings.HasPrefix(v, envWatchdogPID+"=") })
	cmd.Env = append(env, envDetach+"=1", envInherit+"="+strconv.Itoa(len(sockets)), envReady+"="+strconv.Itoa(firstFD+len(sockets)))
	err = cmd.Start()
	_ = w.Close()
	if err != nil {
		return 0, fmt.Errorf("start a successor: %w", err)
	}
	// The successor writes two lines: its PID, and "ready".
	words := make(chan string, 2)
	go func() {
		defer close(words)
		for in := bufio.NewScanner(r); in.Scan() && len(words) < cap(words); {
			words <- in.Text()
		}
	}()
	expired := time.After(timeout)
	for err == nil {
		select {
		case word, said := <-words:
			switch {
			case !said:
				err = errors.New("it ended before it served")
			case word == "ready":
				return pid, cmd.Wait()
			default:
				pid, err = strconv.Atoi(word)
			}
		case <-expired:
			err = fmt.Errorf("it did not serve within %v", timeout)
		case <-ctx.Done():
			err = ctx.Err()
		}
	}
	_ = cmd.Process.Kill()
	if pid > 1 {
		// The PID is still the successor's: it has the pipe open, or has only just ended.
		_ = syscall.Kill(pid, syscall.SIGKILL)
	}
	_ = r.Close()
	if werr := cmd.Wait(); werr != nil {
		err = fmt.Errorf("%w (%w)", err, werr)
	}
	return 0, fmt.Errorf("start a successor: %w", err)
}
