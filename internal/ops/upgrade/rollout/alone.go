package rollout

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"time"
)

// Alone returns when no other process works on this master's part, and keeps others away until
// unlock is called or this process ends. Otherwise one of them could return to the old version while
// another still changes to the new one. It calls say once if it has to wait.
func Alone(ctx context.Context, stateDir string, say func(why string)) (unlock func(), err error) {
	f, err := os.OpenFile(filepath.Join(stateDir, "upgrade.lock"), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, fmt.Errorf("lock this master's part of the upgrade: %w", err)
	}
	for said := false; ; said = true {
		err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
		if err == nil {
			return func() {
				_ = syscall.Flock(int(f.Fd()), syscall.LOCK_UN) // a program that is being started has a copy of f
				_ = f.Close()
			}, nil
		}
		if !errors.Is(err, syscall.EWOULDBLOCK) {
			return nil, errors.Join(fmt.Errorf("lock %s: %w", f.Name(), err), f.Close())
		}
		if !said {
			say("another process does this master's part of the upgrade")
		}
		select {
		case <-ctx.Done():
			return nil, errors.Join(context.Cause(ctx), f.Close())
		case <-time.After(time.Second):
		}
	}
}
