package worker

import (
	"context"
	"errors"
	"testing"

	"github.com/hactl/hactl/internal/ops/steps"
	"github.com/hactl/hactl/internal/units"
	"github.com/hactl/hactl/test/must"
)

// rejoining is a machine whose rejoiner holds the lock until it has been asked for twice.
type rejoining struct {
	*world
	asked  int
	unlock func()
}

func (h *rejoining) State(ctx context.Context, name string) (units.State, error) {
	if name != rejoiner {
		return h.world.State(ctx, name)
	}
	if h.asked++; h.asked == 1 {
		return units.State{Active: units.Activating}, nil
	}
	h.unlock()
	return units.State{Active: units.Inactive}, nil
}

func TestAJoinWaitsForTheRejoiner(t *testing.T) {
	w := newWhole(t)
	must.Do(w.T, w.join())
	unlock := must.Get(steps.Lock(w.cfg.Layout.State()))(w.T)
	w.cfg.Host, w.cfg.NoWait = &rejoining{world: w.world, unlock: unlock}, true
	if err := w.join(); !errors.Is(err, steps.ErrLocked) {
		t.Errorf("the rejoiner's own command must not wait for it: %v", err)
	}
	w.cfg.NoWait = false
	must.Do(w.T, w.join())
}
