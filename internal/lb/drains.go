package lb

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/base/ondisk"
)

// A backend that an operator has drained stays drained after a restart or an upgrade: the
// drains are kept on disk, and handed to a successor. Balancer.drains has names from the list
// or, for one of several addresses of a host name, NAME@ADDRESS.

// The errors of Drain, DrainSafely and Undrain.
var (
	ErrNoBackend   = errors.New("no such backend")
	ErrLastBackend = errors.New("no other backend would be usable")
	ErrHandingOver = errors.New("a successor is taking over, and would not know of it")
)

// Drain stops new connections to a backend, given by name or address. Its old connections
// continue. It returns ErrNoBackend if there is no such backend, and ErrHandingOver while a
// successor starts.
func (b *Balancer) Drain(name string) error { return b.setDrained(name, true, false) }

// DrainSafely is like Drain, but returns ErrLastBackend, and changes nothing, if no other
// backend would be usable.
func (b *Balancer) DrainSafely(name string) error { return b.setDrained(name, true, true) }

// Undrain undoes Drain.
func (b *Balancer) Undrain(name string) error { return b.setDrained(name, false, false) }

func (b *Balancer) setDrained(name string, drained, safely bool) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	now := time.Now()
	switch {
	case b.handing:
		return ErrHandingOver
	case safely && b.isLast(name, now):
		return fmt.Errorf("%w: %s", ErrLastBackend, name)
	}
	before := maps.Clone(b.drains)
	found := b.noteListed(name, drained)
	for _, m := range b.members {
		if !m.is(name) {
			continue
		}
		found = true
		if m.drained != drained {
			b.turn(m, drained, now)
		}
	}
	if !found {
		return fmt.Errorf("%w: %s", ErrNoBackend, name)
	}
	if !maps.Equal(before, b.drains) {
		b.keep()
	}
	b.refresh(now)
	return nil
}

// turn drains m, or ends that.
func (b *Balancer) turn(m *member, drained bool, now time.Time) {
	m.drained, m.drainedAt = drained, now
	if drained {
		b.drains[m.backend.Name] = true
		b.log.Info("backend drained by an operator", "backend", m.backend.Name, "connections", m.target.Active())
		return
	}
	delete(b.drains, m.backend.Name)
	delete(b.drains, m.listed)
	m.returned, b.returned = now, now
	b.log.Info("backend no longer drained by an operator", "backend", m.backend.Name, "connections", m.target.Active())
}

// noteListed records that the backend with that name or address in the list is drained or not,
// including any address that its host name gets later. It reports whether there is such a
// backend.
func (b *Balancer) noteListed(name string, drained bool) (found bool) {
	for _, be := range b.list {
		if be.Name != name && be.Address != name {
			continue
		}
		found = true
		if drained {
			b.drains[be.Name] = true
			continue
		}
		maps.DeleteFunc(b.drains, func(d string, _ bool) bool { return belongs(d, be) })
	}
	return found
}

// belongs reports whether the drained name is that of be, or of one of its addresses.
func belongs(drained string, be Backend) bool {
	ofAddress := be.isName() && strings.HasPrefix(drained, be.Name+"@")
	return drained == be.Name || ofAddress
}

// isLast reports whether no backend would be usable after draining name.
func (b *Balancer) isLast(name string, now time.Time) bool {
	changes := false
	for _, m := range b.members {
		switch {
		case m.is(name):
			inUse := !m.drained && m.removed.IsZero()
			changes = changes || inUse
		case m.usable(now):
			return false
		}
	}
	return changes
}

// restoreDrains restores the drains that a predecessor handed over, or else those in saved, from
// the disk.
func (b *Balancer) restoreDrains(saved []string) {
	if b.cfg.Drained != nil {
		saved = b.cfg.Drained
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, name := range saved {
		b.drains[name] = true
	}
	if len(saved) > 0 {
		b.log.Info("backends that operators drained before the start stay drained if they are in the list", "drained", strings.Join(saved, " "))
	}
}

// forgetDrains drops the drains of backends that are no longer in list.
func (b *Balancer) forgetDrains(list []Backend) {
	maps.DeleteFunc(b.drains, func(d string, _ bool) bool {
		return !slices.ContainsFunc(list, func(be Backend) bool { return belongs(d, be) })
	})
}

// keep writes the current list and the drains to disk.
func (b *Balancer) keep() {
	if b.cfg.StateFile == "" || b.stopping.Load() || b.handing { // the file may belong to another balancer then
		return
	}
	s := savedList{Saved: time.Now(), Source: b.cfg.SourceName, Backends: b.list, Drained: b.drained()}
	var err error
	switch {
	case !b.cfg.Fixed:
		s.Addresses = b.addresses(b.list)
		err = saveList(b.cfg.StateFile, s)
	case len(s.Drained) > 0:
		err = saveList(b.cfg.StateFile, s)
	default:
		err = ondisk.Remove(b.cfg.StateFile)
	}
	if err != nil {
		b.log.Error("the list of backends and the drains cannot be kept on disk", "err", err)
	}
}

func (b *Balancer) drained() []string { return slices.Sorted(maps.Keys(b.drains)) }

// HandOverDrains hands the drains to cmd, a successor that handover.StartSuccessor will start. From then on this
// balancer drains nothing and does not write the file on disk, because the successor would not
// know of it, and the file belongs to the successor. KeepDrains ends this.
func (b *Balancer) HandOverDrains(cmd *exec.Cmd) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.handing = true
	data, err := json.Marshal(append([]string{}, b.drained()...))
	if err != nil || len(data) > maxHanded {
		b.log.Warn("the successor reads from the disk which backends are drained", "drained", len(b.drains), "err", err)
		return
	}
	cmd.Env = append(cmd.Environ(), envDrained+"="+string(data))
}

// KeepDrains undoes HandOverDrains if the successor has not started.
func (b *Balancer) KeepDrains() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.handing = false
	if !b.kept {
		b.keep()
	}
}

// envDrained passes the drained backends to a successor, as JSON.
const envDrained = "HACTL_LB_DRAINED"

// maxHanded limits the size of the drains in the environment; Linux allows 128 KiB for a
// variable.
const maxHanded = 64 << 10

// InheritedDrains returns the drains of a predecessor's HandOverDrains, or nil if there are none,
// as with a predecessor of an older version.
func InheritedDrains() (names []string) {
	_ = json.Unmarshal([]byte(os.Getenv(envDrained)), &names)
	_ = os.Unsetenv(envDrained)
	return names
}
