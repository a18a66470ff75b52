package bootstrap

import (
	"context"
	"fmt"
	"slices"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/units"
)

// stop stops units, one after the other.
func (c *command) stop(ctx context.Context, names ...string) error {
	return units.StopInstalled(ctx, c.cfg.Host, names...)
}

// stopTogether stops units at the same time.
func (c *command) stopTogether(ctx context.Context, names ...string) error {
	return together(names, func(name string) error { return c.stop(ctx, name) })
}

func together(names []string, do func(name string) error) error {
	var all errgroup.Group
	for _, name := range names {
		all.Go(func() error { return do(name) })
	}
	return all.Wait()
}

// stopAll stops every unit of hactl. The socket goes first, since it would start its service
// again.
func (c *command) stopAll(ctx context.Context) (string, error) {
	names, err := c.cfg.Host.Rendered()
	if err != nil {
		return "", err
	}
	slices.SortStableFunc(names, func(a, b string) int { return stopRank(a) - stopRank(b) })
	if err := c.stop(ctx, names...); err != nil {
		return "", err
	}
	return fmt.Sprintf("%d units are stopped", len(names)), c.sweepPods()
}

// stopRank orders units for stopping: the reverse of the order in Host.Units, and last the
// target, which would stop them simultaneously.
func stopRank(name string) int {
	for i, prefix := range []string{"hactl-agent", "podmaster@", master.VIP, Socket, "hactl-lb", "kube-apiserver", "hactl-egress.socket", "hactl-egress", "hactl-etcd"} {
		if len(name) >= len(prefix) && name[:len(prefix)] == prefix {
			return i
		}
	}
	return 10
}

// disable keeps the units from starting at the next boot.
func (c *command) disable(ctx context.Context) (string, error) {
	names, err := c.cfg.Host.Rendered()
	if err != nil || len(names) == 0 {
		return "", err
	}
	return "nothing starts at the next boot", c.cfg.Host.Disable(ctx, names...)
}

// drainTime is how long an API server may take to end before it is killed.
const drainTime = 15 * time.Second

// Quiesce stops the units on cfg's host, and keeps them from starting at the next boot. It returns a
// note for a step.
func Quiesce(ctx context.Context, cfg Config) (string, error) {
	c := newCommand(cfg)
	names, err := c.cfg.Host.Rendered()
	if err != nil || len(names) == 0 {
		return "", err
	}
	// The other masters stop, too. Without a quorum of etcd an API server takes more than a minute
	// to stop, waiting for requests that nobody can answer. It keeps no state, so it can be
	// killed.
	stopping, stopped := context.WithCancel(ctx)
	defer stopped()
	go func() {
		for {
			select {
			case <-stopping.Done():
				return
			case <-time.After(drainTime):
				_ = c.cfg.Host.Signal(stopping, master.APIServer, syscall.SIGKILL) // if this fails, systemd's own time limit ends it
			}
		}
	}()
	if _, err := c.disable(ctx); err != nil {
		return "", err
	}
	return c.stopAll(ctx)
}
