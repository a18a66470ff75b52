package singleton

import (
	"context"
	"errors"
	"time"

	"github.com/hactl/hactl/internal/lease"
	"github.com/hactl/hactl/internal/units/systemd"
)

// supervisedUnit is a systemd unit that may run while the lock is held.
type supervisedUnit struct {
	Target systemd.Target `json:"target"`
	Env    []string       `json:"env"` // the unit's environment
}

// permit allows the unit to start, unless the deadline has passed. The supervisor does this, and not
// podmaster: if podmaster is frozen before it starts the unit, the supervisor has withdrawn the permit
// by the time podmaster continues.
func (u supervisedUnit) permit(clock lease.Clock, deadline time.Duration) error {
	if clock.Now() >= deadline {
		return errors.New("the lease had ended before the unit could start")
	}
	return u.Target.Permit(u.Env)
}

func (u supervisedUnit) kill() error {
	ctx, cancel := context.WithTimeout(context.Background(), killTimeout)
	defer cancel()
	return systemd.End(ctx, u.Target, unitStopTimeout)
}
