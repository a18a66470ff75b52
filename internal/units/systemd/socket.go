package systemd

import (
	"context"

	"github.com/coreos/go-systemd/v22/dbus"
)

// StopSocket stops a service's socket unit, which would otherwise start the service again.
// Starting the service also starts the socket.
func (m *Manager) StopSocket(ctx context.Context, unit string) error {
	return m.job(ctx, "stop the socket of", unit, func(c *dbus.Conn, ch chan<- string) error {
		_, err := c.StopUnitContext(ctx, unit+".socket", "replace", ch)
		return err
	})
}
