package child

import (
	"context"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/units"
	"github.com/hactl/hactl/test/testwait"
	"github.com/hactl/hactl/test/unitstest"
)

var (
	_ units.Manager = (*Supervisor)(nil)
	_ units.Manager = (*Client)(nil)
	_ units.Host    = (*Host)(nil)
)

func awaitOpen(t *testing.T, socket string) {
	t.Helper()
	testwait.For(t, "the supervisor", unitstest.Limit, func() error {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err := NewClient(socket).Units(ctx)
		return err
	})
}

// The suite uses the socket, so it also tests the Supervisor behind it.
func TestClientIsAManager(t *testing.T) {
	unitstest.Run(t, func(t *testing.T, units []units.Unit) units.Manager {
		cfg := configFor(t, units...)
		running(t, cfg)
		return NewClient(cfg.Socket)
	})
}
