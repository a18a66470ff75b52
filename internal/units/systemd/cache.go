package systemd

import (
	"time"

	"github.com/hactl/hactl/internal/units"
)

// If the message bus fails, signals are lost, and that may be noticed late. So a remembered main process
// is compared with systemd's after confirmAge, and the whole state is read again after maxCacheAge. That takes
// hundreds of properties, and costs systemd, the bus and this process milliseconds each.
const (
	confirmAge  = 10 * time.Second
	maxCacheAge = 2 * time.Minute
)

// stateCache remembers the state of running units with the help of systemd's signals. systemd may
// unload other units, and then sends no signals for them. The zero value remembers nothing.
type stateCache struct {
	following bool // signals are received
	units     map[string]cachedState
	seen      map[string]int // unit → number of changes
	epoch     int            // number of times that all units may have changed
}

type cachedState struct {
	state         units.State
	at, confirmed time.Time
}

// lookUp returns the remembered state of unit. If there is none, pass seen to keep.
func (m *stateCache) lookUp(unit string, now time.Time) (s units.State, seen int, ok bool) {
	r, ok := m.units[unit]
	if !m.following || !ok || now.Sub(r.at) > maxCacheAge {
		return s, m.epoch + m.seen[unit], false
	}
	return r.state, m.epoch + m.seen[unit], true
}

// unconfirmed reports whether the main process of a remembered unit should be compared with systemd's.
func (m *stateCache) unconfirmed(unit string, now time.Time) bool {
	return now.Sub(m.units[unit].confirmed) > confirmAge
}

// confirm reports whether pid is the remembered main process of an active unit. If not, it forgets the unit.
func (m *stateCache) confirm(unit string, pid int, now time.Time) bool {
	r, ok := m.units[unit]
	if !ok || r.state.MainPID != pid || r.state.Active != units.Active {
		delete(m.units, unit)
		return false
	}
	r.confirmed = now
	m.units[unit] = r
	return true
}

// keep remembers s, unless the unit has changed since lookUp returned seen.
func (m *stateCache) keep(s units.State, seen int, now time.Time) {
	starting := s.Active == units.Activating && s.MainPID != 0
	running := s.Active == units.Active || starting
	if m.following && running && m.epoch+m.seen[s.Name] == seen {
		m.units[s.Name] = cachedState{s, now, now}
	}
}

// forget drops the state of a changed unit.
func (m *stateCache) forget(unit string) {
	if m.following {
		delete(m.units, unit)
		m.seen[unit]++
	}
}

// follow starts or ends remembering, and drops everything.
func (m *stateCache) follow(on bool) {
	epoch := m.epoch + 1
	for _, n := range m.seen {
		epoch += n
	}
	*m = stateCache{following: on, units: map[string]cachedState{}, seen: map[string]int{}, epoch: epoch}
}
