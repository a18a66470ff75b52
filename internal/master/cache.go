package master

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"syscall"

	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/units"
)

// DropCache restarts the master's API server if it ran before the exchange e, and reports whether it
// did. One that has another history in its cache is killed: it must not finish its requests.
func DropCache(ctx context.Context, m units.Manager, e etcddata.Exchange) (bool, error) {
	all, err := m.Units(ctx)
	if err != nil {
		return false, fmt.Errorf("restart %s: %w", APIServer, err)
	}
	i := slices.IndexFunc(all, func(s units.State) bool { return s.Name == APIServer && e.At.Saw(s.MainPID) })
	switch {
	case i < 0:
		return false, nil
	case e.OtherHistory:
		err = m.Signal(ctx, APIServer, syscall.SIGKILL) // its supervisor starts it again
	case all[i].Active == units.Deactivating:
		return false, nil // somebody is stopping it
	default:
		err = m.Restart(ctx, APIServer, false)
	}
	if err != nil && !errors.Is(err, units.ErrNotRunning) {
		return true, fmt.Errorf("restart %s: %w", APIServer, err)
	}
	return true, nil
}
