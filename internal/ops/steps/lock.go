package steps

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"github.com/hactl/hactl/internal/base/exitcode"
)

// LockFile, in the state directory, is locked by the command that is changing the machine.
const LockFile = "bootstrap.lock"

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
	for limit := time.Now().Add(lockWait); syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB) != nil; time.Sleep(lockWait / 20) {
		if time.Now().After(limit) {
			_ = f.Close()
			return nil, exitcode.Errorf(exitcode.Refused, "%w", ErrLocked).
				WithHint("wait for it, or end it: it can be run again")
		}
	}
	return func() {
		// Closing is not enough: a child that is being started shares f, and the lock, for a moment.
		_ = syscall.Flock(int(f.Fd()), syscall.LOCK_UN)
		_ = f.Close()
	}, nil
}
