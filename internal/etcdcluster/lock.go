package etcdcluster

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/hactl/hactl/internal/base/exitcode"
)

// commandLock, in the state folder, is held by the only command that may change the machine's
// role.
const commandLock = "bootstrap.lock"

// LockCommands prevents other commands from changing this machine's role, or refuses with
// ErrCommandRuns if one is running. unlock releases the lock, and so does the end of the process.
func LockCommands(stateDir string) (unlock func(), err error) {
	f, err := os.OpenFile(filepath.Join(stateDir, commandLock), os.O_CREATE|os.O_RDWR|syscall.O_CLOEXEC, 0o600)
	if err != nil {
		return nil, err
	}
	for limit := time.Now().Add(glimpse); syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB) != nil; time.Sleep(glimpse / 20) {
		if time.Now().After(limit) {
			_ = f.Close()
			return nil, exitcode.Errorf(exitcode.Refused, "%w", ErrCommandRuns).
				WithHint("wait for it, or end it: it can be run again")
		}
	}
	return unlocker(f), nil
}

// glimpse is longer than an upgrade locks the file only to see whether a command runs.
const glimpse = 200 * time.Millisecond

// unlocker returns a function that releases the lock on f. Closing f is not enough: a program that
// is being started from this process has a copy of f for a moment, and with it the lock.
func unlocker(f *os.File) func() {
	return func() {
		_ = syscall.Flock(int(f.Fd()), syscall.LOCK_UN)
		_ = f.Close()
	}
}

// lockFile, in the state folder, is locked while a member runs. etcd has its own locks, but
// waits for one of them without saying so.
const lockFile = "etcd.lock"

// lockState takes the lock, or returns ErrInUse with the process that has it. unlock releases
// the lock, and so does the end of the process.
func lockState(dir string) (unlock func(), err error) {
	path := filepath.Join(dir, lockFile)
	f, err := os.OpenFile(path, os.O_CREATE|os.O_RDWR|syscall.O_CLOEXEC, 0o600)
	if err != nil {
		return nil, fmt.Errorf("lock the etcd member: %w", err)
	}
	if err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		defer f.Close()
		if !errors.Is(err, syscall.EWOULDBLOCK) {
			return nil, fmt.Errorf("lock %s: %w", path, err)
		}
		text, _ := os.ReadFile(path) // only for the error
		holder := strings.TrimSpace(string(text))
		if _, aerr := strconv.Atoi(holder); aerr != nil {
			return nil, fmt.Errorf("%w: another process holds %s", ErrInUse, path)
		}
		return nil, fmt.Errorf("%w: process %s holds %s", ErrInUse, holder, path)
	}
	// The file is never removed, because two processes could then lock two files of the same
	// name.
	if err := f.Truncate(0); err == nil {
		_, _ = fmt.Fprintln(f, os.Getpid())
	}
	return unlocker(f), nil
}
