package child

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"sync"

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
	if !s.open.Load() {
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
		case reflect.DeepEqual(u.currentSpec(), spec):
		case u.wanted():
			c.Restarted = append(c.Restarted, spec.Name)
			stop = append(stop, u)
			start = append(start, u)
		default:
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

// stopAll stops the units: each one after those that are ordered after it, the rest at the same
// time. If one cannot be stopped, the others still are.
func stopAll(ctx context.Context, units []*unit) error {
	done := make(map[string]chan struct{}, len(units))
	dependents := make(map[string][]string, len(units)) // unit → who must stop before it
	for _, u := range units {
		done[u.name] = make(chan struct{})
		for _, a := range u.currentSpec().After {
			dependents[a] = append(dependents[a], u.name)
		}
	}
	errs := make([]error, len(units))
	var wg sync.WaitGroup
	for i, u := range units {
		wg.Go(func() {
			defer close(done[u.name])
			for _, d := range dependents[u.name] {
				<-done[d]
			}
			errs[i] = u.lock(ctx)
			if errs[i] == nil {
				errs[i] = u.end(ctx, false)
				u.unlock()
			}
		})
	}
	wg.Wait()
	return errors.Join(errs...)
}
