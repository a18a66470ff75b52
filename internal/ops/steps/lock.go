package steps

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/flock"
	"github.com/hactl/hactl/internal/config/layout"
)

// LockFile is the file in the state directory that is locked by the command that is changing the machine.
const LockFile = layout.CommandLockName

// ErrLocked is returned by Lock while another command changes this machine.
var ErrLocked = errors.New("another hactl bootstrap, join, leave, reset, restore or recover runs on this machine")

// lockWait outlasts an upgrade that takes the lock only to see whether a command runs.
const lockWait = 200 * time.Millisecond

// Lock keeps other commands from changing this machine, or refuses with ErrLocked. unlock releases
// the lock, and so does the end of the process.
func Lock(stateDir string) (unlock func(), err error) {
	f, err := os.OpenFile(filepath.Join(stateDir, LockFile), os.O_CREATE|os.O_RDWR|syscall.O_CLOEXEC, 0o600)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(context.Background(), lockWait)
	defer cancel()
	// A starved process may sleep through all of lockWait, so it tries once more.
	if flock.Poll(ctx, f, lockWait/20, nil) != nil && flock.Try(f) != nil {
		_ = f.Close()
		return nil, exitcode.Errorf(exitcode.Refused, "%w", ErrLocked).
			WithHint("wait for it, or end it: it can be run again; it may also be a step of an upgrade (hactl upgrade status)")
	}
	return func() { flock.Release(f) }, nil
}

// Locked reports whether a command holds the lock.
func Locked(stateDir string) bool {
	f, err := os.Open(filepath.Join(stateDir, LockFile))
	if err != nil {
		return false // none has ever run
	}
	defer f.Close()
	return flock.Held(f)
}
