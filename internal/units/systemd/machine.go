package systemd

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	godbus "github.com/godbus/dbus/v5"
)

// ThisMachine returns the Options for this machine's kernel, and the given version of systemd.
func ThisMachine(version int) Options {
	return Options{Version: version, NoUserNamespaces: NoUserNamespaces(""), SELinux: SELinux(""), Local: true}
}

// NoUserNamespaces reports whether user namespaces are disabled, as on some hardened hosts. Units
// with PrivateUsers=yes do not start there (status 217/USER). root is empty, except in tests.
func NoUserNamespaces(root string) bool {
	most, err := os.ReadFile(filepath.Join(root, "/proc/sys/user/max_user_namespaces"))
	return errors.Is(err, fs.ErrNotExist) || strings.TrimSpace(string(most)) == "0"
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
