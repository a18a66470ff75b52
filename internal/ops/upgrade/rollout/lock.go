package rollout

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/hactl/hactl/internal/base/flock"
	"github.com/hactl/hactl/internal/config/layout"
)

// lockRollout returns when no other process works on this master's part, and keeps others away until
// unlock is called or this process ends. Otherwise one of them could return to the old version while
// another still changes to the new one. It calls say once if it has to wait.
func lockRollout(ctx context.Context, stateDir string, say func(why string)) (unlock func(), err error) {
	f, err := os.OpenFile(filepath.Join(stateDir, layout.UpgradeLockName), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, fmt.Errorf("lock this master's part of the upgrade: %w", err)
	}
	waiting := func() { say("another process does this master's part of the upgrade") }
	if err := flock.Poll(ctx, f, time.Second, waiting); err != nil {
		return nil, errors.Join(fmt.Errorf("lock %s: %w", f.Name(), err), f.Close())
	}
	return func() { flock.Release(f) }, nil
}
