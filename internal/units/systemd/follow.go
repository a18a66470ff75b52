package systemd

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/coreos/go-systemd/v22/dbus"
	godbus "github.com/godbus/dbus/v5"

	"github.com/hactl/hactl/internal/base/latest"
	"github.com/hactl/hactl/internal/base/sleep"
)

// Run follows systemd's signals until ctx ends. Then Units does not need to ask systemd each
// time, and LastExit is still known after a restart.
func (m *Manager) Run(ctx context.Context) error {
	for ctx.Err() == nil {
		if err := m.follow(ctx); err != nil && ctx.Err() == nil {
			m.log.Warn("following systemd's signals", "err", err)
		}
		sleep.For(ctx, time.Second)
	}
	return nil
}

const (
	busName         = "org.freedesktop.systemd1"
	managerIface    = "org.freedesktop.systemd1.Manager"
	managerPath     = godbus.ObjectPath("/org/freedesktop/systemd1")
	unitPath        = "/org/freedesktop/systemd1/unit/"
	serviceIface    = "org.freedesktop.systemd1.Service"
	propertiesIface = "org.freedesktop.DBus.Properties"
)

// subscribe connects to systemd, and requests signals for changes of the units at paths, and for
// the given matches.
func subscribe(ctx context.Context, paths []godbus.ObjectPath, matches ...[]godbus.MatchOption) (*godbus.Conn, <-chan *godbus.Signal, error) {
	conn, err := godbus.ConnectSystemBus(godbus.WithContext(ctx))
	if err != nil {
		return nil, nil, fmt.Errorf("%w: %w", ErrNoSystemd, err)
	}
	signals := make(chan *godbus.Signal, 256)
	conn.Signal(signals)
	for _, p := range paths {
		matches = append(matches, []godbus.MatchOption{
			godbus.WithMatchInterface(propertiesIface), godbus.WithMatchMember("PropertiesChanged"), godbus.WithMatchObjectPath(p),
		})
	}
	for _, match := range matches {
		if err := conn.AddMatchSignalContext(ctx, match...); err != nil {
			_ = conn.Close()
			return nil, nil, fmt.Errorf("match signals: %w", err)
		}
	}
	if err := conn.Object(busName, managerPath).CallWithContext(ctx, managerIface+".Subscribe", 0).Err; err != nil {
		_ = conn.Close()
		return nil, nil, fmt.Errorf("subscribe: %w", err)
	}
	return conn, signals, nil
}

// Watch sends to changed, without blocking, whenever the unit may have changed, until ctx or the
// connection ends. The first value only means that no change is missed from now on, so check the
// unit then, too.
func (b *Bound) Watch(ctx context.Context, changed chan<- struct{}) error {
	path := godbus.ObjectPath(unitPath + dbus.PathBusEscape(FileName(b.name)))
	conn, signals, err := subscribe(ctx, []godbus.ObjectPath{path})
	if err != nil {
		return err
	}
	defer conn.Close()
	for {
		latest.Wake(changed)
		select {
		case <-ctx.Done():
			return nil
		case _, ok := <-signals:
			if !ok {
				return ErrNoSystemd
			}
		}
	}
}

// follow records changes until the connection or ctx ends.
func (m *Manager) follow(ctx context.Context) error {
	paths := make(map[godbus.ObjectPath]string, len(m.units))
	for _, u := range slices.Concat(m.units, m.others) {
		paths[godbus.ObjectPath(unitPath+dbus.PathBusEscape(FileName(u)))] = u
	}
	conn, signals, err := subscribe(ctx, slices.Collect(maps.Keys(paths)),
		[]godbus.MatchOption{godbus.WithMatchInterface(managerIface), godbus.WithMatchMember("Reloading")},
		[]godbus.MatchOption{godbus.WithMatchInterface("org.freedesktop.DBus"), godbus.WithMatchMember("NameOwnerChanged"), godbus.WithMatchArg(0, busName)})
	if err != nil {
		return err
	}
	defer conn.Close()
	m.following(true)
	defer m.following(false)
	for {
		select {
		case <-ctx.Done():
			return nil
		case s, ok := <-signals:
			if !ok {
				return ErrNoSystemd
			}
			m.handleSignal(s, paths)
		}
	}
}

// handleSignal processes one signal.
func (m *Manager) handleSignal(s *godbus.Signal, paths map[godbus.ObjectPath]string) {
	unit, ours := paths[s.Path]
	if !ours { // systemd restarted, or reloaded its units: everything may have changed
		m.following(true)
		return
	}
	if _, exit := exitIn(s, paths); exit != "" {
		m.mu.Lock()
		m.last[unit] = exit
		m.mu.Unlock()
	}
	m.touched(unit)
}

// Changed returns a channel that is closed when a unit may have changed. It is only closed while
// Run follows the signals.
func (m *Manager) Changed() <-chan struct{} { return m.changed.Next() }

// touched forgets what is known about a unit.
func (m *Manager) touched(unit string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.known.forget(unit)
	m.changed.Notify()
}

// following records whether signals are received from now on.
func (m *Manager) following(on bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.known.follow(on)
	m.changed.Notify()
}

// exitIn returns the unit whose main process ended according to this signal, and why.
func exitIn(s *godbus.Signal, paths map[godbus.ObjectPath]string) (unit, exit string) {
	unit, ok := paths[s.Path]
	if !ok || s.Name != propertiesIface+".PropertiesChanged" || len(s.Body) < 2 {
		return "", ""
	}
	iface, _ := s.Body[0].(string)
	changed, _ := s.Body[1].(map[string]godbus.Variant)
	if iface != serviceIface {
		return "", ""
	}
	props := make(map[string]any, len(changed))
	for k, v := range changed {
		props[k] = v.Value()
	}
	return unit, lastExit(props)
}
