package systemd

import (
	"context"
	"errors"

	"github.com/hactl/hactl/internal/units"
)

// ContainerRuntimes lists the services that may be the machine's container runtime.
func ContainerRuntimes() []string {
	return []string{"containerd.service", "crio.service", "docker.service", "cri-docker.service"}
}

// Starter is the part of a units.Host that StartInstalled needs.
type Starter interface {
	State(ctx context.Context, name string) (units.State, error)
	Enable(ctx context.Context, names ...string) error
	Start(ctx context.Context, name string) error
}

// StartInstalled enables and starts the units that exist on this machine, in the given order, and
// returns them.
func StartInstalled(ctx context.Context, systemd Starter, all ...string) (started []string, err error) {
	for _, name := range all {
		_, err := systemd.State(ctx, name)
		if errors.Is(err, units.ErrNoUnit) {
			continue
		}
		if err == nil {
			err = systemd.Enable(ctx, name)
		}
		if err == nil {
			err = systemd.Start(ctx, name)
		}
		if err != nil {
			return started, err
		}
		started = append(started, name)
	}
	return started, nil
}
