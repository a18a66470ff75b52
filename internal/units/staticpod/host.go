package staticpod

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"syscall"

	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/units"
	"github.com/hactl/hactl/internal/units/systemd"
)

// Host is the units.Host of a machine whose units may have static pods. A pod is named like its unit, or
// like the part after the @. Units without one are systemd's alone.
type Host struct {
	*systemd.Manager
	Layout layout.Layout
}

// Units implements units.Host.
func (h Host) Units(ctx context.Context) ([]units.State, error) {
	all, err := h.Manager.Units(ctx)
	for i := range all {
		all[i] = h.withPod(all[i])
	}
	return all, err
}

// State implements units.Host.
func (h Host) State(ctx context.Context, unit string) (units.State, error) {
	s, err := h.Manager.State(ctx, unit)
	return h.withPod(s), err
}

// withPod replaces a main process that is a wrapper by its program. A podmaster stays its unit's.
func (h Host) withPod(s units.State) units.State {
	if pid, wanted := Process(h.Layout, strings.TrimSuffix(s.Name, ".service")); wanted {
		s.MainPID = pid
	}
	return s
}

// Program returns the PID of the program in a unit's pod; 0: there is none.
func (h Host) Program(unit string) int {
	pid, _ := Process(h.Layout, strings.TrimSuffix(unit[strings.IndexByte(unit, '@')+1:], ".service"))
	return pid
}

// Signal implements units.Host.
func (h Host) Signal(ctx context.Context, unit string, sig syscall.Signal) error {
	// A wrapper passes these two on. It would end before it got them, and a second SIGTERM means haste.
	if pid := h.Program(unit); pid != 0 && sig != syscall.SIGKILL && sig != syscall.SIGTERM {
		if err := syscall.Kill(pid, sig); err != nil && !errors.Is(err, syscall.ESRCH) {
			return fmt.Errorf("signal the pod of %s: %w", unit, err)
		}
	}
	return h.Manager.Signal(ctx, unit, sig)
}
