package systemd

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	godbus "github.com/godbus/dbus/v5"

	"github.com/hactl/hactl/internal/base/atomicfile"
)

// RuntimeWatchdogFile is the path of the drop-in from RenderRuntimeWatchdog. systemd reads it at
// boot and after daemon-reexec.
const RuntimeWatchdogFile = "/etc/systemd/system.conf.d/50-hactl-watchdog.conf"

// Times of the hardware watchdog. It resets the host if systemd hangs for RuntimeWatchdog, or a
// shutdown takes longer than RebootWatchdog.
const (
	RuntimeWatchdog = 30 * time.Second
	RebootWatchdog  = 5 * time.Minute
)

// HasHardwareWatchdog reports whether the host has a watchdog device, /dev/watchdog0 or
// /dev/watchdog.
func HasHardwareWatchdog() (bool, error) { return hasDevice("/dev/watchdog0", "/dev/watchdog") }

func hasDevice(paths ...string) (bool, error) {
	for _, p := range paths {
		fi, err := os.Stat(p)
		switch {
		case errors.Is(err, fs.ErrNotExist):
			continue
		case err != nil:
			return false, fmt.Errorf("look for a hardware watchdog: %w", err)
		case fi.Mode()&fs.ModeCharDevice != 0:
			return true, nil
		}
	}
	return false, nil
}

// NoUserNamespaces reports whether user namespaces are disabled, as on some hardened hosts. Units
// with PrivateUsers=yes do not start there (status 217/USER). root is empty, except in tests.
func NoUserNamespaces(root string) bool {
	most, err := os.ReadFile(filepath.Join(root, "/proc/sys/user/max_user_namespaces"))
	return errors.Is(err, fs.ErrNotExist) || strings.TrimSpace(string(most)) == "0"
}

// RenderRuntimeWatchdog returns the drop-in that makes systemd use the hardware watchdog. Only
// install it if HasHardwareWatchdog; otherwise systemd logs errors.
func RenderRuntimeWatchdog() []byte {
	return fmt.Appendf(nil, "# Rendered by hactl; changes are lost.\n\n[Manager]\nRuntimeWatchdogSec=%s\nRebootWatchdogSec=%s\n",
		seconds(RuntimeWatchdog), seconds(RebootWatchdog))
}

// UseHardwareWatchdog lets the hardware watchdog, if there is one, reset the host when systemd
// hangs, from now on and after each boot. It does not change a watchdog that somebody else has
// set up. It returns a description of what it did, or an empty string if it did nothing.
func (m *Manager) UseHardwareWatchdog(ctx context.Context) (string, error) {
	if has, err := HasHardwareWatchdog(); err != nil || !has {
		return "", err
	}
	conn, err := m.bus(ctx)
	if err != nil {
		return "", err
	}
	now, err := conn.GetManagerProperty("RuntimeWatchdogUSec")
	if err != nil {
		return "", fmt.Errorf("ask for systemd's watchdog: %w", err)
	}
	switch written, err := useWatchdog(RuntimeWatchdogFile, strings.TrimPrefix(now, "@t ") != "0"); {
	case err != nil:
		return "", err
	case !written:
		return "", nil
	}
	if err := setManagerProperty(ctx, "RuntimeWatchdogUSec", uint64(RuntimeWatchdog.Microseconds())); err != nil {
		return "the hardware watchdog resets this host when systemd hangs, from its next boot on", nil //nolint:nilerr // the file is what counts
	}
	return "the hardware watchdog resets this host when systemd hangs", nil
}

// useWatchdog writes the drop-in, unless it exists or somebody else uses the watchdog. It reports
// whether it did.
func useWatchdog(file string, inUse bool) (bool, error) {
	_, err := os.Stat(file)
	switch {
	case err == nil, inUse && errors.Is(err, fs.ErrNotExist):
		return false, nil
	case !errors.Is(err, fs.ErrNotExist):
		return false, err
	}
	return true, atomicfile.MkdirWrite(file, RenderRuntimeWatchdog(), 0o644, 0o755)
}

// LeaveHardwareWatchdog removes what UseHardwareWatchdog wrote. It does not change what others
// have set up.
func (m *Manager) LeaveHardwareWatchdog(ctx context.Context) error {
	err := os.Remove(RuntimeWatchdogFile)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	_ = setManagerProperty(ctx, "RuntimeWatchdogUSec", uint64(0)) // otherwise it would apply until the next boot
	return nil
}

// setManagerProperty sets a property of systemd itself, until systemd restarts.
func setManagerProperty(ctx context.Context, name string, value any) error {
	bus, err := godbus.ConnectSystemBus(godbus.WithContext(ctx))
	if err != nil {
		return err
	}
	defer bus.Close()
	return bus.Object(busName, managerPath).SetProperty(managerIface+"."+name, godbus.MakeVariant(value))
}

// Reboot asks systemd to reboot the host. It returns when the shutdown has begun.
func (m *Manager) Reboot(ctx context.Context) error {
	conn, err := m.bus(ctx)
	if err != nil {
		return err
	}
	if _, err := conn.StartUnitContext(ctx, "reboot.target", "replace-irreversibly", nil); err != nil {
		return fmt.Errorf("reboot: %w", err)
	}
	return nil
}
