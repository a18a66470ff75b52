package systemd

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/coreos/go-systemd/v22/dbus"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/units"
)

// UnitDir is the folder of a machine's own unit files.
const UnitDir = "/etc/systemd/system"

// Installer installs unit files, and starts and stops units. Unlike a Manager, it uses complete
// names, such as "hactl-lb.socket". It needs root.
type Installer struct {
	dir string
	m   *Manager
}

// NewInstaller returns an Installer for the files in dir (empty: UnitDir). It connects with the
// first call.
func NewInstaller(dir string, log *slog.Logger) (*Installer, error) {
	if dir == "" {
		dir = UnitDir
	}
	m, err := New(Config{Logger: log})
	if err != nil {
		return nil, err
	}
	return &Installer{dir: dir, m: m}, nil
}

// Close ends the connection to systemd; a later call opens a new one.
func (in *Installer) Close() { in.m.Close() }

// Version returns systemd's major version, such as 252.
func (in *Installer) Version(ctx context.Context) (int, error) {
	conn, err := in.m.bus(ctx)
	if err != nil {
		return 0, err
	}
	text, err := conn.GetManagerProperty("Version")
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

// Changed lists the files in want that are missing or differ, by name.
func (in *Installer) Changed(want map[string][]byte) ([]string, error) {
	var changed []string
	for _, name := range slices.Sorted(maps.Keys(want)) {
		have, err := os.ReadFile(filepath.Join(in.dir, name))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
		if err != nil || !bytes.Equal(have, want[name]) {
			changed = append(changed, name)
		}
	}
	return changed, nil
}

// Installed returns the unit file with that name, or nil if there is none.
func (in *Installer) Installed(name string) ([]byte, error) {
	text, err := os.ReadFile(filepath.Join(in.dir, name))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return text, err
}

// rendered is the beginning of every file that hactl writes.
const rendered = "Rendered by hactl; changes are lost."

// Rendered lists the unit files that were rendered by this package, by name.
func (in *Installer) Rendered() ([]string, error) {
	entries, err := os.ReadDir(in.dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	var names []string
	for _, e := range entries {
		if !e.Type().IsRegular() {
			continue
		}
		text, err := os.ReadFile(filepath.Join(in.dir, e.Name()))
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
func (in *Installer) Install(ctx context.Context, want map[string][]byte) error {
	changed, err := in.Changed(want)
	if err != nil {
		return err
	}
	for _, name := range changed {
		if err := WriteUnit(filepath.Join(in.dir, name), want[name]); err != nil {
			return fmt.Errorf("install %s: %w", name, err)
		}
	}
	// Reload even if no file differs: an earlier run may have been interrupted before it did.
	return in.reload(ctx)
}

// WriteUnit writes a unit file that everybody can read, because systemd shows its content to
// everybody anyway. It keeps stricter permissions that an administrator has set on an existing
// file, and a copy of one that hactl did not write (atomicfile.Copies).
func WriteUnit(path string, text []byte) error {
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
func (in *Installer) Enable(ctx context.Context, names ...string) error {
	conn, err := in.m.bus(ctx)
	if err != nil {
		return err
	}
	_, changes, err := conn.EnableUnitFilesContext(ctx, names, false, true)
	if err != nil {
		return fmt.Errorf("enable %s: %w", strings.Join(names, ", "), err)
	}
	if len(changes) == 0 {
		return nil
	}
	return in.reload(ctx)
}

// Disable prevents the units from starting at boot. Units that are not installed are ignored.
func (in *Installer) Disable(ctx context.Context, names ...string) error {
	conn, err := in.m.bus(ctx)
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
	return in.reload(ctx)
}

// Remove disables the units and deletes their files. They must be stopped.
func (in *Installer) Remove(ctx context.Context, names ...string) error {
	if err := in.Disable(ctx, names...); err != nil {
		return err
	}
	for _, name := range names {
		if err := os.Remove(filepath.Join(in.dir, name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return in.reload(ctx)
}

func (in *Installer) reload(ctx context.Context) error {
	conn, err := in.m.bus(ctx)
	if err != nil {
		return err
	}
	if err := conn.ReloadContext(ctx); err != nil {
		return fmt.Errorf("let systemd read its units: %w", err)
	}
	return nil
}

// Start starts a unit, and returns when systemd knows the result. A service with Type=notify then
// serves.
func (in *Installer) Start(ctx context.Context, name string) error {
	return in.job(ctx, "start", name, (*dbus.Conn).StartUnitContext)
}

// Stop stops a unit, and returns when it has stopped. A unit that is not installed counts as
// stopped.
func (in *Installer) Stop(ctx context.Context, name string) error {
	s, err := in.State(ctx, name)
	if errors.Is(err, units.ErrNoUnit) || err == nil && s.Active == units.Inactive {
		return nil
	}
	if err != nil {
		return err
	}
	if err := in.job(ctx, "stop", name, (*dbus.Conn).StopUnitContext); err != nil {
		return err
	}
	// It was stopped on purpose. However its process exited, that must not make the machine
	// degraded.
	if s, err := in.State(ctx, name); err == nil && s.Active == units.Failed {
		if conn, err := in.m.bus(ctx); err == nil {
			_ = conn.ResetFailedUnitContext(ctx, name)
		}
	}
	return nil
}

// Kill kills all processes of a unit at once. It is for a unit that takes too long to stop.
func (in *Installer) Kill(ctx context.Context, name string) error {
	conn, err := in.m.bus(ctx)
	if err != nil {
		return err
	}
	if err := conn.KillUnitWithTarget(ctx, name, dbus.All, int32(syscall.SIGKILL)); err != nil {
		return fmt.Errorf("kill %s: %w", name, err)
	}
	return nil
}

// Restart stops and starts a unit, and returns like Start.
func (in *Installer) Restart(ctx context.Context, name string) error {
	return in.job(ctx, "restart", name, (*dbus.Conn).RestartUnitContext)
}

// Reload makes a unit load its changed configuration without a restart, with its ExecReload. It
// returns after the unit was told, not when it has finished.
func (in *Installer) Reload(ctx context.Context, name string) error {
	return in.job(ctx, "reload", name, (*dbus.Conn).ReloadUnitContext)
}

type queueFunc func(*dbus.Conn, context.Context, string, string, chan<- string) (int, error)

func (in *Installer) job(ctx context.Context, what, name string, queue queueFunc) error {
	conn, err := in.m.bus(ctx)
	if err != nil {
		return err
	}
	// A failed unit may not start because of the start limit, so reset it.
	if s, err := in.State(ctx, name); err == nil && s.Active == units.Failed {
		_ = conn.ResetFailedUnitContext(ctx, name)
	}
	result := make(chan string, 1)
	if _, err := queue(conn, ctx, name, "replace", result); err != nil {
		return fmt.Errorf("%s %s: %w", what, name, err)
	}
	for {
		select {
		case r := <-result:
			if r == "done" || r == "skipped" {
				return nil
			}
			return in.failed(ctx, what, name, r)
		case <-time.After(time.Second):
			if !conn.Connected() {
				return fmt.Errorf("%s %s: the result is not known: %w", what, name, ErrNoSystemd)
			}
		case <-ctx.Done():
			return fmt.Errorf("%s %s: no result yet: %w", what, name, ctx.Err())
		}
	}
}

func (in *Installer) failed(ctx context.Context, what, name, result string) error {
	why := "job " + result
	if s, err := in.State(ctx, name); err == nil && s.LastExit != "" {
		why += ", " + s.LastExit
	}
	return fmt.Errorf("%s %s: %s; see journalctl -u %s", what, name, why, name)
}

// State returns the state of a unit, or ErrNoUnit if it is not installed.
func (in *Installer) State(ctx context.Context, name string) (units.State, error) {
	conn, err := in.m.bus(ctx)
	if err != nil {
		return units.State{}, err
	}
	props, err := conn.GetAllPropertiesContext(ctx, name)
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
	r.comment(rendered)
	r.section("Unit")
	r.text("Description", description)
	r.comment("Started together, and not waited for.")
	r.set("DefaultDependencies", "no")
	r.set("Conflicts", "shutdown.target")
	r.set("Before", "shutdown.target")
	r.words("Wants", false, units...)
	r.section("Install")
	r.set("WantedBy", "multi-user.target")
	if err := errors.Join(r.errs...); err != nil {
		return nil, err
	}
	return r.out.Bytes(), nil
}
