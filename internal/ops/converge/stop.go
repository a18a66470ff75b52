package converge

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/units"
	"github.com/hactl/hactl/internal/units/systemd"
)

// Stop stops units, one after the other.
func (m *Master) Stop(ctx context.Context, names ...string) error {
	return units.StopInstalled(ctx, m.Host, names...)
}

// StopTogether stops units at the same time.
func (m *Master) StopTogether(ctx context.Context, names ...string) error {
	return together(names, func(name string) error { return m.Stop(ctx, name) })
}

func together(names []string, do func(name string) error) error {
	var all errgroup.Group
	for _, name := range names {
		all.Go(func() error { return do(name) })
	}
	return all.Wait()
}

// stoppable lists hactl's units except the node's fencer. Without an API, the fencer would stop pods as it ends.
func (m *Master) stoppable() ([]string, error) {
	names, err := m.Host.Rendered()
	return slices.DeleteFunc(names, func(name string) bool { return name == layout.FenceUnit }), err
}

// StopAll stops every unit of hactl. The socket goes first, since it would start its service
// again.
func (m *Master) StopAll(ctx context.Context) (string, error) {
	names, err := m.stoppable()
	if err != nil {
		return "", err
	}
	// An upgrade would take the stopped API server for its own failure, roll back, and start units.
	all := slices.Concat(names, []string{systemd.FileName(master.Upgrade)})
	slices.SortStableFunc(all, func(a, b string) int { return stopRank(a) - stopRank(b) })
	if err := m.Stop(ctx, all...); err != nil {
		return "", err
	}
	return fmt.Sprintf("%d units are stopped", len(names)), m.sweepPods()
}

// stopRank orders units for stopping: the reverse of the order in Host.Units, and last the
// target, which would stop them simultaneously.
func stopRank(name string) int {
	order := []string{
		"hactl-agent", master.Upgrade, "podmaster@", master.VIP, Socket, "hactl-lb", "kube-apiserver", "hactl-egress.socket", "hactl-egress", "hactl-etcd",
	}
	for i, prefix := range order {
		if strings.HasPrefix(name, prefix) {
			return i
		}
	}
	return 20
}

// Disable keeps the units from starting at the next boot.
func (m *Master) Disable(ctx context.Context) (string, error) {
	names, err := m.stoppable()
	if err != nil || len(names) == 0 {
		return "", err
	}
	return "nothing starts at the next boot", m.Host.Disable(ctx, names...)
}

// drainTime is how long an API server may take to end before it is killed.
const drainTime = 15 * time.Second

// Quiesce stops the units on cfg's host, and keeps them from starting at the next boot. It returns a
// note for a step.
func Quiesce(ctx context.Context, cfg Config) (string, error) {
	m := New(cfg)
	names, err := m.Host.Rendered()
	if err != nil || len(names) == 0 {
		return "", err
	}
	// The other masters stop, too. Without a quorum of etcd an API server takes more than a minute
	// to stop, waiting for requests that nobody can answer. An API server keeps no state, so it can be
	// killed.
	stopping, stopped := context.WithCancel(ctx)
	defer stopped()
	go func() {
		for sleep.For(stopping, drainTime) {
			_ = m.Host.Signal(stopping, master.APIServer, syscall.SIGKILL) // if this fails, systemd's own time limit ends the API server
		}
	}()
	if _, err := m.Disable(ctx); err != nil {
		return "", err
	}
	return m.StopAll(ctx)
}

// RemoveUnits is the step that undoes the step units, on a master whose units are stopped.
func (m *Master) RemoveUnits(ctx context.Context) (string, error) {
	if err := LeaveHardwareWatchdog(ctx, m.Host); err != nil {
		return "", err
	}
	if host, ok := m.Host.(priorityHost); ok {
		if err := host.SetPriority(ctx, systemd.Priority{}, func(string) error { return nil }); err != nil {
			return "", err
		}
	}
	names, err := m.Host.Rendered()
	if err != nil || len(names) == 0 {
		return "", err
	}
	return fmt.Sprintf("%d unit files are removed", len(names)), m.Host.Remove(ctx, names...)
}

// LeaveHardwareWatchdog undoes what the step units has done to the machine's watchdog, if there is such a watchdog.
func LeaveHardwareWatchdog(ctx context.Context, h units.Host) error {
	if machine, whole := h.(machineHost); whole {
		return machine.LeaveHardwareWatchdog(ctx)
	}
	return nil
}
