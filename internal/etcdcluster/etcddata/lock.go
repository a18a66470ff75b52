package etcddata

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/hactl/hactl/internal/base/flock"
	"github.com/hactl/hactl/internal/base/linux"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/additions/backstop"
)

// LockFile is the file in the state directory that is locked while a member runs. etcd has its own locks, but
// waits for one of them without saying so.
const LockFile = layout.EtcdLockName

// Lock takes the lock, or returns ErrInUse with the process that has it. unlock releases
// the lock, and so does the end of the process.
func Lock(dir string) (unlock func(), err error) {
	path := filepath.Join(dir, LockFile)
	f, err := os.OpenFile(path, os.O_CREATE|os.O_RDWR|syscall.O_CLOEXEC, 0o600)
	if err != nil {
		return nil, fmt.Errorf("lock the etcd member: %w", err)
	}
	if err := flock.Try(f); err != nil {
		defer f.Close()
		if !errors.Is(err, flock.ErrHeld) {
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
	return func() { flock.Release(f) }, nil
}

// A running member locks bytes after the end of LockFile, to tell its state. They have nothing to do with
// the lock on the whole file, which is of another kind.
const (
	ServingPart int64 = 1<<20 + iota // the local address is open
	RunningPart                      // it takes part in elections
)

// LockPart locks a part of LockFile. unmark releases the lock, and so does the end of the process, before
// its clients can notice that.
func LockPart(stateDir string, part int64) (unmark func(), err error) {
	f, err := os.OpenFile(filepath.Join(stateDir, LockFile), os.O_RDWR|unix.O_CLOEXEC, 0o600)
	if err != nil {
		return nil, err
	}
	if f, err = backstop.EndFirst(f); err != nil {
		return nil, err
	}
	if err := unix.FcntlFlock(f.Fd(), linux.F_OFD_SETLK, lockOf(part, unix.F_WRLCK)); err != nil {
		return nil, errors.Join(fmt.Errorf("lock a part of %s: %w", f.Name(), err), f.Close())
	}
	return sync.OnceFunc(func() {
		_ = unix.FcntlFlock(f.Fd(), linux.F_OFD_SETLK, lockOf(part, unix.F_UNLCK))
		_ = f.Close()
	}), nil
}

func lockOf(part int64, kind int16) *unix.Flock_t {
	return &unix.Flock_t{Type: kind, Start: part, Len: 1}
}

// Serves reports whether the member with this state directory answers its master's API server.
func Serves(stateDir string) bool { return partLocked(stateDir, ServingPart) }

func partLocked(stateDir string, part int64) bool {
	f, err := os.Open(filepath.Join(stateDir, LockFile))
	if err != nil {
		return false
	}
	defer f.Close()
	lock := lockOf(part, unix.F_WRLCK)
	return unix.FcntlFlock(f.Fd(), linux.F_OFD_GETLK, lock) == nil && lock.Type != unix.F_UNLCK
}
