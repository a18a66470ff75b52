package systemd

import (
	"context"
	"fmt"
	"time"

	"github.com/hactl/hactl/internal/units"
)

// succession limits how long it takes until systemd knows the successor. It is a little longer
// than the balancer's own limit.
const succession = 35 * time.Second

// Reloader is the part of a units.Host that Succeed needs.
type Reloader interface {
	Reload(ctx context.Context, name string) error
	State(ctx context.Context, name string) (units.State, error)
}

// Succeed makes a unit start its own successor by reloading it. The successor takes over the
// listening sockets, so no client waits, and no connection ends. It returns when the successor is
// the unit's main process.
func Succeed(ctx context.Context, systemd Reloader, name string) error {
	before, err := systemd.State(ctx, name)
	if err != nil {
		return err
	}
	if err := systemd.Reload(ctx, name); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, succession)
	defer cancel()
	tick := time.NewTicker(200 * time.Millisecond)
	defer tick.Stop()
	for {
		now, err := systemd.State(ctx, name)
		if err == nil && now.Active == units.Active && now.MainPID != 0 && now.MainPID != before.MainPID {
			return nil
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return fmt.Errorf("process %d continues to serve; see journalctl -u %s", before.MainPID, name)
		}
	}
}

// Succeed calls the function of the same name for one of the Manager's units.
func (m *Manager) Succeed(ctx context.Context, unit string) error {
	defer m.touched(unit)
	return Succeed(ctx, m, FileName(unit))
}
