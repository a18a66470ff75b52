package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/drill"
	"github.com/hactl/hactl/internal/lb"
)

// drillSeats has the masters that can suffer each drill, by the part that fails.
var drillSeats = map[string][]seat{
	"apiserver": anywhere, "balancer": anywhere, "agent": anywhere,
	"etcd-leader": {leader}, "etcd-follower": {follower, other},
	"scheduler": {scheduler}, "controller-manager": {controllers}, "program": {scheduler}, "podmaster": {scheduler},
	"cut-network": {leader, follower, holder, all}, "slow-network": {leader, follower, holder, all},
	"fill-disk": {leader, follower, holder}, "cut-power": {leader, follower, holder},
}

// drills returns the failures that users can cause in their own clusters.
func drills() (faults []fault) {
	for _, f := range drill.Faults() {
		part := strings.TrimPrefix(f.Name, string(f.Action)+"-")
		machine := part == f.Name
		faults = append(faults, fault{f.Name, machine || strings.HasPrefix(part, "etcd-"), drillSeats[part], cause(f)})
	}
	return faults
}

// errPrevented is returned by drills if the other fault may be the reason why they could not be caused or
// ended: it stops the supervisor or the balancer that they need, or breaks the disk.
var errPrevented = errors.New("not beside the other fault")

// patience is how long a supervisor may take, which can be frozen for a while.
const patience = time.Minute

// cause causes a drill's failure with the code that the agents use for it.
func cause(f drill.Fault) harm {
	try := func(ctx context.Context, do func(context.Context, drill.Request) error, o drill.Request) error {
		ctx, cancel := context.WithTimeout(ctx, patience)
		defer cancel()
		err := do(ctx, o)
		if err != nil && !slices.Contains([]drill.Action{drill.CutNetwork, drill.SlowNetwork, drill.CutPower}, f.Action) {
			err = fmt.Errorf("%w: %w", errPrevented, err)
		}
		return err
	}
	return func(ctx context.Context, c *cluster, masters []string) (func(context.Context) error, error) {
		var heals []func(context.Context) error
		var failed error
		for _, m := range masters {
			for on, order := range f.Requests(c.status, m) {
				h := c.host(on)
				failed = errors.Join(failed, try(ctx, h.Harm, order))
				heals = append(heals, func(ctx context.Context) error { return try(ctx, h.Heal, order) })
			}
		}
		return func(ctx context.Context) error {
			var failed error
			for _, heal := range heals {
				failed = errors.Join(failed, heal(ctx))
			}
			return failed
		}, failed
	}
}

func (c *cluster) host(master string) drill.Host {
	l := layout.Layout{Root: filepath.Join(c.Dir, master)}
	return drill.Host{Units: c.Manager(master), Balancer: lb.NewClient(l.LBAdminSocket()), Machine: &machine{cluster: c, master: master}}
}

// machine does to a master what a drill does to a whole machine.
type machine struct {
	*cluster
	master string
	heal   func(context.Context) error
}

// Harm causes the failure until Heal is called.
func (m *machine) Harm(ctx context.Context, a drill.Action, _ time.Duration) (err error) {
	do := map[drill.Action]harm{
		drill.CutNetwork: cut("drop"), drill.SlowNetwork: cut("numgen random mod 5 == 0 drop"), drill.CutPower: takePower, drill.FillDisk: fillDisk,
	}[a]
	m.heal, err = do(ctx, m.cluster, []string{m.master})
	return err
}

// Heal ends the failure.
func (m *machine) Heal(ctx context.Context, _ drill.Action) error {
	if m.heal == nil { // it could not be caused
		return nil
	}
	return m.heal(ctx)
}

// fillDisk fills the disk like a drill on a machine of its own.
func fillDisk(ctx context.Context, c *cluster, masters []string) (func(context.Context) error, error) {
	c.mounts.Lock() // while the master has no disk of its own, its folder is on that of this machine
	defer c.mounts.Unlock()
	if err := c.shell(ctx, masters[0], `mountpoint -q "$root"`); err != nil {
		return nil, err
	}
	disk := c.disk[masters[0]]
	return func(ctx context.Context) error { return disk.Heal(ctx, drill.FillDisk) }, disk.Harm(ctx, drill.FillDisk, 0)
}
