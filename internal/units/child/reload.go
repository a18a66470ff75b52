package child

import (
	"context"
	"fmt"
	"reflect"
	"slices"

	"github.com/hactl/hactl/internal/units"
)

// Changes lists the units that a Reload affected, by name.
type Changes struct {
	Started   []string `json:"started,omitempty"`   // new
	Restarted []string `json:"restarted,omitempty"` // changed, and were running
	Changed   []string `json:"changed,omitempty"`   // changed, but stay stopped
	Stopped   []string `json:"stopped,omitempty"`   // no longer wanted
}

// Reload replaces the supervisor's units. It stops units that are gone, restarts running ones
// that have changed, and starts new ones. It leaves all others alone, including those that were
// stopped by a command. It returns when the stopped units have stopped and the others are
// starting; it does not wait until they are active.
func (s *Supervisor) Reload(ctx context.Context, all []units.Unit) (Changes, error) {
	all = slices.Clone(all)
	if err := validateUnits(all); err != nil {
		return Changes{}, err
	}
	s.reload.Lock()
	defer s.reload.Unlock()
	s.mu.Lock()
	open := s.open
	s.mu.Unlock()
	if !open {
		return Changes{}, ErrStopping
	}

	var c Changes
	var stop, next, start []*unit
	known := map[string]*unit{}
	for _, u := range s.list() {
		known[u.name] = u
		if !slices.ContainsFunc(all, func(spec units.Unit) bool { return spec.Name == u.name }) {
			c.Stopped = append(c.Stopped, u.name)
			stop = append(stop, u)
		}
	}
	for _, spec := range all {
		u := known[spec.Name]
		switch {
		case u == nil:
			u = newUnit(spec, s.cfg, s.unit)
			c.Started = append(c.Started, spec.Name)
			start = append(start, u)
		case !u.matches(spec) && u.wanted():
			c.Restarted = append(c.Restarted, spec.Name)
			stop = append(stop, u)
			start = append(start, u)
		case !u.matches(spec):
			c.Changed = append(c.Changed, spec.Name)
		}
		next = append(next, u)
	}
	// Not cancelled with ctx, because an interrupted reload would leave units stopped.
	ctx = context.WithoutCancel(ctx)
	if err := stopAll(ctx, stop); err != nil {
		return Changes{}, fmt.Errorf("reload: %w", err)
	}
	for i, u := range next {
		u.mu.Lock()
		u.spec = all[i]
		u.mu.Unlock()
	}
	s.mu.Lock()
	s.units = next
	s.mu.Unlock()
	expectAll(start)
	for _, u := range start {
		if err := u.lock(ctx); err != nil {
			return c, fmt.Errorf("reload: start %s: %w", u.name, err)
		}
		u.begin()
		u.unlock()
	}
	return c, nil
}

// matches reports whether the unit already corresponds to spec.
func (u *unit) matches(spec units.Unit) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	return reflect.DeepEqual(u.spec, spec)
}
