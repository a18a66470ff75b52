package systemd

import (
	"time"

	"github.com/hactl/hactl/internal/units"
)

// memoryAge limits how long a remembered state is used without a signal. If the message bus
// fails, signals are lost, and that may be noticed late.
const memoryAge = 10 * time.Second

// memory remembers the state of active units with the help of systemd's signals. systemd may
// unload other units, and then sends no signals for them. The zero value remembers nothing.
type memory struct {
	following bool // signals are received
	units     map[string]remembered
	seen      map[string]int // unit → number of changes
	epoch     int            // number of times that all units may have changed
}

type remembered struct {
	state units.State
	at    time.Time
}

// recall returns the remembered state of unit. If there is none, pass seen to keep.
func (m *memory) recall(unit string, now time.Time) (s units.State, seen int, ok bool) {
	r, ok := m.units[unit]
	if !m.following || !ok || now.Sub(r.at) > memoryAge {
		return s, m.epoch + m.seen[unit], false
	}
	return r.state, m.epoch + m.seen[unit], true
}

// keep remembers s, unless the unit has changed since recall returned seen.
func (m *memory) keep(s units.State, seen int, now time.Time) {
	if !m.following || s.Active != units.Active || m.epoch+m.seen[s.Name] != seen {
		return
	}
	m.units[s.Name] = remembered{s, now}
}

// forget drops the state of a changed unit.
func (m *memory) forget(unit string) {
	if m.following {
		delete(m.units, unit)
		m.seen[unit]++
	}
}

// follow starts or ends remembering, and drops everything.
func (m *memory) follow(on bool) {
	epoch := m.epoch + 1
	for _, n := range m.seen {
		epoch += n
	}
	*m = memory{following: on, units: map[string]remembered{}, seen: map[string]int{}, epoch: epoch}
}
