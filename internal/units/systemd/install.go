package systemd

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/coreos/go-systemd/v22/dbus"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/base/ondisk"
	"github.com/hactl/hactl/internal/units"
)

// UnitDir is the directory of a machine's own unit files.
const UnitDir = "/etc/systemd/system"

// Version returns systemd's major version, such as 252.
func (m *Manager) Version(ctx context.Context) (int, error) {
	conn, err := m.bus(ctx)
	if err != nil {
		return 0, err
	}
	text, err := conn.GetManagerPropertyContext(ctx, "Version")
	if err != nil {
		return 0, fmt.Errorf("ask for systemd's version: %w", err)
	}
	n := MajorVersion(text)
	if n == 0 {
		return 0, fmt.Errorf("systemd reports the version %s, which is not a version", text)
	}
	return n, nil
}

// MajorVersion returns the major version from the strings that distributions use, quoted or not:
// "252.39-1~deb12u2", "v249-81.oe2203sp4", "255". It returns 0 if there is none.
func MajorVersion(version string) int {
	digits := strings.TrimLeft(version, "\"v")
	if end := strings.IndexFunc(digits, func(r rune) bool { return r < '0' || r > '9' }); end >= 0 {
		digits = digits[:end]
	}
	n, err := strconv.Atoi(digits)
	if err != nil {
		return 0
	}
	return n
}

// Outdated lists the files in want that are missing or differ, by name.
func (m *Manager) Outdated(want map[string][]byte) ([]string, error) {
	return units.Outdated(want, m.Installed)
}

// Installed returns the unit file with that name, or nil if there is none.
func (m *Manager) Installed(name string) ([]byte, error) {
	text, err := os.ReadFile(filepath.Join(UnitDir, name))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return text, err
}

// rendered is the beginning of every file that hactl writes.
const rendered = "Rendered by hactl; changes are lost."

// Rendered lists the unit files that were rendered by this package, by name.
func (m *Manager) Rendered() ([]string, error) {
	entries, err := os.ReadDir(UnitDir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	var names []string
	for _, e := range entries {
		if !e.Type().IsRegular() {
			continue
		}
		text, err := os.ReadFile(filepath.Join(UnitDir, e.Name()))
		if err != nil {
			return nil, err
		}
		if bytes.HasPrefix(text, []byte("# "+rendered)) {
			names = append(names, e.Name())
		}
	}
	return names, nil
}

// Install writes the files that differ, and reloads systemd. It neither enables nor starts units.
func (m *Manager) Install(ctx context.Context, want map[string][]byte) error {
	return m.InstallEnabled(ctx, want)
}

// InstallEnabled is Install and then Enable, with one reload for both.
func (m *Manager) InstallEnabled(ctx context.Context, want map[string][]byte, enable ...string) error {
	changed, err := m.Outdated(want)
	if err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(want)) {
		write := writeUserDropIn // it depends on more than the text
		if slices.Contains(changed, name) {
			write = WriteUnit
		}
		if err := write(filepath.Join(UnitDir, name), want[name]); err != nil {
			return fmt.Errorf("install %s: %w", name, err)
		}
	}
	if len(enable) > 0 {
		if _, err := m.link(ctx, enable); err != nil {
			return err
		}
	}
	// Reload even if no file differs: an earlier run may have been interrupted before it did.
	return m.reload(ctx)
}

// WriteUnit writes a unit file that everybody can read, because systemd shows its content to
// everybody anyway. It keeps stricter permissions that an administrator has set on an existing
// file, and a copy of one that hactl did not write (atomicfile.Copies). A unit with a user of its own also gets a drop-in.
func WriteUnit(path string, text []byte) error {
	if err := writeUserDropIn(path, text); err != nil {
		return err
	}
	if old, err := os.ReadFile(path); err == nil && len(old) > 0 && !bytes.HasPrefix(old, []byte("# "+rendered)) {
		if err := atomicfile.KeepCopy(path); err != nil {
			return err
		}
	}
	perm := fs.FileMode(0o644)
	if fi, err := os.Stat(path); err == nil {
		perm &= fi.Mode().Perm() | 0o600
	}
	return atomicfile.Write(path, text, perm)
}

// Enable makes the units start at boot. The next boot would not need the reload, but without it
// newer versions of systemd print a warning at each use of systemctl.
func (m *Manager) Enable(ctx context.Context, names ...string) error {
	changed, err := m.link(ctx, names)
	if err != nil || !changed {
		return err
	}
	return m.reload(ctx)
}

// link creates the links that enable units. systemd reads their files for that, so it need not have loaded them.
func (m *Manager) link(ctx context.Context, names []string) (changed bool, err error) {
	conn, err := m.bus(ctx)
	if err != nil {
		return false, err
	}
	_, changes, err := conn.EnableUnitFilesContext(ctx, names, false, true)
	if err != nil {
		return false, fmt.Errorf("enable %s: %w", strings.Join(names, ", "), err)
	}
	return len(changes) > 0, nil
}

// Disable prevents the units from starting at boot. Units that are not installed are ignored.
func (m *Manager) Disable(ctx context.Context, names ...string) error {
	conn, err := m.bus(ctx)
	if err != nil {
		return err
	}
	changes, err := conn.DisableUnitFilesContext(ctx, names, false)
	if err != nil {
		return fmt.Errorf("disable %s: %w", strings.Join(names, ", "), err)
	}
	if len(changes) == 0 {
		return nil
	}
	return m.reload(ctx)
}

// Remove disables the units and deletes their files. They must be stopped.
func (m *Manager) Remove(ctx context.Context, names ...string) error {
	if err := m.Disable(ctx, names...); err != nil {
		return err
	}
	for _, name := range names {
		path := filepath.Join(UnitDir, name)
		if err := errors.Join(removeUserDropIn(path), ondisk.Remove(path)); err != nil {
			return err
		}
	}
	return m.reload(ctx)
}

func (m *Manager) reload(ctx context.Context) error {
	conn, err := m.bus(ctx)
	if err != nil {
		return err
	}
	if err := conn.ReloadContext(ctx); err != nil {
		return fmt.Errorf("let systemd read its units: %w", err)
	}
	return nil
}

// Reload makes a unit load its changed configuration without a restart, with its ExecReload. It
// returns after the unit was told, not when it has finished.
func (m *Manager) Reload(ctx context.Context, unit string) error {
	return m.job(ctx, "reload", unit, func(c *dbus.Conn, ch chan<- string) (int, error) {
		return c.ReloadUnitContext(ctx, FileName(unit), "replace", ch)
	})
}

// StopSocket stops a service's socket unit, which would otherwise start the service again.
// Starting the service also starts the socket.
func (m *Manager) StopSocket(ctx context.Context, unit string) error {
	return m.job(ctx, "stop the socket of", unit, func(c *dbus.Conn, ch chan<- string) (int, error) {
		return c.StopUnitContext(ctx, unit+".socket", "replace", ch)
	})
}

// State returns the state of a unit, or ErrNoUnit if it is not installed, or masked.
func (m *Manager) State(ctx context.Context, name string) (units.State, error) {
	if slices.Contains(m.others, name) {
		return m.current(ctx, name, installedState)
	}
	conn, err := m.bus(ctx)
	if err != nil {
		return units.State{}, err
	}
	return installedState(ctx, conn, name)
}

func installedState(ctx context.Context, conn *dbus.Conn, name string) (units.State, error) {
	props, err := conn.GetAllPropertiesContext(ctx, FileName(name))
	if err != nil {
		return units.State{}, fmt.Errorf("ask for %s: %w", name, err)
	}
	s := stateOf(name, props)
	if load, _ := props["LoadState"].(string); load == "not-found" || load == "masked" {
		return s, fmt.Errorf("%s: %w", name, units.ErrNoUnit)
	}
	return s, nil
}

// RenderTarget returns a target that starts the units in one transaction, so that their order is
// respected. It does not wait for them, because the machine's boot must not hang on a unit that
// waits for other machines. Units that were rendered with this target stop together with it.
func RenderTarget(name, description string, units ...string) ([]byte, error) {
	r := &renderer{unit: name}
	if !unitName.MatchString(name) || len(units) == 0 {
		r.fault("not a unit's name, or without units")
	}
	r.header(rendered, description)
	r.comment("Started together, and not waited for.")
	r.set("DefaultDependencies", "no")
	r.set("Conflicts", "shutdown.target")
	r.set("Before", "shutdown.target")
	r.words("Wants", false, units...)
	r.section("Install")
	r.set("WantedBy", "multi-user.target")
	return r.result()
}
