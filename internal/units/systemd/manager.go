package systemd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/coreos/go-systemd/v22/dbus"

	"github.com/hactl/hactl/internal/base/latest"
	"github.com/hactl/hactl/internal/base/logging"
	"github.com/hactl/hactl/internal/units"
)

// ErrNoSystemd is returned if systemd cannot be reached.
var ErrNoSystemd = errors.New("systemd does not respond")

// Config describes which units a Manager controls.
type Config struct {
	Units  []string     // names without ".service", in the order of Units' answer
	Others []string     // further units that are often asked for with State, which then also answers from memory
	Logger *slog.Logger // nil: nothing is logged
}

// Manager installs the units of this machine, and controls them over D-Bus. It implements
// units.Host, and needs root.
//
// While Run follows systemd's signals, Units answers from memory, and only asks systemd about
// changed units. Otherwise it asks about all units each time.
//
// State.Restarts is systemd's NRestarts, the number of automatic restarts since the last start
// command. systemd counts one twice if it reloads its units between the end of a process and the
// next start. State.LastExit survives the next start only while Run follows the signals, because
// systemd itself forgets it.
type Manager struct {
	units, others []string
	log           *slog.Logger

	mu      sync.Mutex
	conn    *dbus.Conn
	last    map[string]string // unit → why its last process ended
	known   stateCache
	changed latest.Change // of a unit
}

// New returns a Manager, which connects with the first call.
func New(cfg Config) (*Manager, error) {
	cfg.Logger = cmp.Or(cfg.Logger, logging.Discard())
	m := &Manager{units: cfg.Units, others: cfg.Others, log: cfg.Logger, last: map[string]string{}}
	for _, u := range cfg.Units {
		if !unitName.MatchString(u) {
			return nil, fmt.Errorf("unit %q: not a unit's name", u)
		}
	}
	return m, nil
}

// Close ends the connection to systemd; a later call opens a new one.
func (m *Manager) Close() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.conn != nil {
		m.conn.Close()
		m.conn = nil
	}
}

// bus returns a working connection.
func (m *Manager) bus(ctx context.Context) (*dbus.Conn, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.conn != nil && m.conn.Connected() {
		return m.conn, nil
	}
	if m.conn != nil {
		m.conn.Close()
		m.conn = nil
	}
	// First try the message bus. Root can also reach systemd without it, so that a host whose
	// message bus is broken can be repaired.
	conn, err := connect(ctx, dbus.NewSystemConnectionContext)
	if err != nil {
		var direct error
		conn, direct = connect(ctx, dbus.NewSystemdConnectionContext)
		if direct != nil {
			return nil, fmt.Errorf("%w: %w", ErrNoSystemd, errors.Join(err, direct))
		}
	}
	m.conn = conn
	return conn, nil
}

// connectTimeout limits how long it takes to connect.
const connectTimeout = 5 * time.Second

// connect calls dial, and returns in time even if dial does not.
func connect(ctx context.Context, dial func(context.Context) (*dbus.Conn, error)) (*dbus.Conn, error) {
	type answer struct {
		conn *dbus.Conn
		err  error
	}
	got := make(chan answer, 1)
	go func() {
		conn, err := dial(context.WithoutCancel(ctx)) // may return after this call
		got <- answer{conn, err}
	}()
	select {
	case a := <-got:
		return a.conn, a.err
	case <-time.After(connectTimeout):
	case <-ctx.Done():
	}
	go func() {
		if a := <-got; a.conn != nil {
			a.conn.Close()
		}
	}()
	return nil, fmt.Errorf("connect: no response: %w", context.DeadlineExceeded)
}

// Units returns the state of every unit.
func (m *Manager) Units(ctx context.Context) ([]units.State, error) {
	states := make([]units.State, 0, len(m.units))
	for _, u := range m.units {
		s, err := m.current(ctx, u, m.state)
		if err != nil && !errors.Is(err, units.ErrNoUnit) {
			return nil, err
		}
		states = append(states, s)
	}
	return states, nil
}

// current returns the state of a unit whose signals Run follows: from memory, or else from ask.
func (m *Manager) current(ctx context.Context, unit string, ask func(context.Context, *dbus.Conn, string) (units.State, error)) (units.State, error) {
	m.mu.Lock()
	s, seen, known := m.known.lookUp(unit, time.Now())
	unconfirmed := m.known.unconfirmed(unit, time.Now())
	m.mu.Unlock()
	if known && !unconfirmed {
		return s, nil
	}
	conn, err := m.bus(ctx)
	if err != nil {
		return units.State{}, err
	}
	if known && m.confirm(ctx, conn, unit) {
		return s, nil
	}
	if s, err = ask(ctx, conn, unit); err == nil {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.known.keep(s, seen, time.Now())
	}
	return s, err
}

// confirm reports whether systemd names the main process that is remembered.
func (m *Manager) confirm(ctx context.Context, conn *dbus.Conn, unit string) bool {
	p, err := conn.GetServicePropertyContext(ctx, FileName(unit), "MainPID")
	if err != nil {
		return false
	}
	pid, _ := p.Value.Value().(uint32)
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.known.confirm(unit, int(pid), time.Now())
}

// state asks for one unit. With ErrNoUnit, the returned state is inactive.
func (m *Manager) state(ctx context.Context, conn *dbus.Conn, unit string) (units.State, error) {
	props, err := conn.GetAllPropertiesContext(ctx, FileName(unit))
	if err != nil {
		return units.State{}, fmt.Errorf("ask for %s: %w", unit, err)
	}
	s := stateOf(unit, props)
	m.mu.Lock()
	defer m.mu.Unlock()
	s.LastExit = cmp.Or(s.LastExit, m.last[unit])
	if load, _ := props["LoadState"].(string); load == "not-found" {
		s.Status = "not installed"
		return s, fmt.Errorf("%s: %w", unit, units.ErrNoUnit)
	}
	return s, nil
}

// Start starts the unit and returns when it is active.
func (m *Manager) Start(ctx context.Context, unit string) error {
	return m.explainedJob(ctx, "start", unit, func(c *dbus.Conn, ch chan<- string) (int, error) {
		return c.StartUnitContext(ctx, FileName(unit), "replace", ch)
	})
}

// Stop stops the unit and returns when its processes are gone.
func (m *Manager) Stop(ctx context.Context, unit string) error {
	err := m.job(ctx, "stop", unit, func(c *dbus.Conn, ch chan<- string) (int, error) {
		return c.StopUnitContext(ctx, FileName(unit), "replace", ch)
	})
	if err == nil {
		return m.resetFailed(ctx, unit) // a unit that was stopped with SIGKILL counts as stopped, not as failed
	}
	if _, s, unknown := m.find(ctx, unit); unknown == nil && s.Active == units.Inactive {
		return nil // systemd has no job for an inactive unit whose file is invalid
	}
	return err
}

// Restart stops the unit, with force by SIGKILL, and starts it. It returns when the unit is
// active.
func (m *Manager) Restart(ctx context.Context, unit string, force bool) error {
	return m.explainedJob(ctx, "restart", unit, func(c *dbus.Conn, ch chan<- string) (int, error) {
		id, err := c.RestartUnitContext(ctx, FileName(unit), "replace", ch)
		if err != nil || !force {
			return id, err
		}
		// The job has sent SIGTERM, which a hung process ignores.
		err = c.KillUnitWithTarget(ctx, FileName(unit), dbus.All, int32(syscall.SIGKILL))
		if err != nil {
			m.log.Debug("nothing left to kill", "unit", unit, "err", err)
		}
		return id, nil
	})
}

// Signal sends sig to every process of the unit.
func (m *Manager) Signal(ctx context.Context, unit string, sig syscall.Signal) error {
	conn, s, err := m.find(ctx, unit)
	if err != nil {
		return err
	}
	if s.MainPID == 0 {
		return fmt.Errorf("%s: %w", unit, units.ErrNotRunning)
	}
	defer m.touched(unit)
	if err := conn.KillUnitWithTarget(ctx, FileName(unit), dbus.All, int32(sig)); err != nil {
		return fmt.Errorf("signal %s: %w", unit, err)
	}
	return nil
}

// find returns the state of an existing unit.
func (m *Manager) find(ctx context.Context, unit string) (*dbus.Conn, units.State, error) {
	if !unitName.MatchString(unit) {
		return nil, units.State{}, fmt.Errorf("%s: %w", unit, units.ErrNoUnit)
	}
	conn, err := m.bus(ctx)
	if err != nil {
		return nil, units.State{}, err
	}
	s, err := m.state(ctx, conn, unit)
	return conn, s, err
}

// resetFailed resets a failed unit, because the start limit in somebody else's drop-in might prevent
// a start.
func (m *Manager) resetFailed(ctx context.Context, unit string) error {
	conn, s, err := m.find(ctx, unit)
	if err != nil || s.Active != units.Failed {
		return err
	}
	if err := conn.ResetFailedUnitContext(ctx, FileName(unit)); err != nil {
		return fmt.Errorf("reset %s: %w", unit, err)
	}
	return nil
}

// explainedJob is job with the unit's own error. That takes time, which a podmaster's handover does not have.
func (m *Manager) explainedJob(ctx context.Context, what, unit string, queue func(*dbus.Conn, chan<- string) (int, error)) error {
	err := m.job(ctx, what, unit, queue)
	if err == nil || errors.Is(err, units.ErrNoUnit) || errors.Is(err, ErrNoSystemd) {
		return err
	}
	if line := LastError(ctx, unit); line != "" {
		return fmt.Errorf("%w; its log says: %s", err, line)
	}
	return err
}

// job queues a job, and waits for its result.
func (m *Manager) job(ctx context.Context, what, unit string, queue func(*dbus.Conn, chan<- string) (int, error)) error {
	if err := m.resetFailed(ctx, unit); err != nil {
		return err
	}
	conn, err := m.bus(ctx)
	if err != nil {
		return err
	}
	defer m.touched(unit) // because its signals may arrive after the job's result
	result := make(chan string, 1)
	if _, err := queue(conn, result); err != nil {
		return fmt.Errorf("%s %s: %w", what, unit, err)
	}
	for {
		select {
		case r := <-result:
			return m.verdict(ctx, what, unit, r)
		case <-time.After(time.Second):
			if !conn.Connected() {
				return fmt.Errorf("%s %s: the result is not known: %w", what, unit, ErrNoSystemd)
			}
		case <-ctx.Done():
			return fmt.Errorf("%s %s: no result yet: %w", what, unit, ctx.Err())
		}
	}
}

// verdict turns an unsuccessful result of a job into an error.
func (m *Manager) verdict(ctx context.Context, what, unit, result string) error {
	if result == "done" || result == "skipped" {
		return nil
	}
	_, s, err := m.find(ctx, unit)
	why := []string{"job " + result}
	if err == nil && s.LastExit != "" {
		why = append(why, s.LastExit)
	}
	return fmt.Errorf("%s %s: %s; see journalctl -u %s", what, unit, strings.Join(why, ", "), FileName(unit))
}
