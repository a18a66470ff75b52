package bootstrap

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/units/systemd"
)

var vipUnit = systemd.FileName(master.VIP)

// vipOnItsWay reports whether the virtual IP does not serve yet. Bootstrap waits for that only briefly: it may
// be keepalived's until the last master has been changed.
func vipOnItsWay(r *status.Report) bool {
	return r.VIP != nil && (r.VIP.HeldBy() == "" || r.FrontDoor != nil && r.FrontDoor.Serving != status.Yes)
}

// handOverVIP moves the virtual IP to another master, if this one holds it and has to restart its unit or
// the balancer. The API server restarts at the same time, since only it can make the clients reconnect
// without a failed request.
func (r *run) handOverVIP(ctx context.Context) error {
	due := slices.ContainsFunc(r.journal.Restart, func(name string) bool {
		return name == vipUnit || name == Socket || name == systemd.FileName(master.Balancer)
	})
	if !due || !r.canPassVIP(ctx) {
		return nil
	}
	release, err := r.takeTurn(ctx, apiServerUnit)
	if err != nil {
		return err
	}
	defer release()
	r.Say("handing the virtual IP over, and restarting %s so that its clients follow", apiServerUnit)
	err = together([]string{apiServerUnit, vipUnit}, func(name string) error { return r.cfg.Host.Restart(ctx, name, false) })
	if err != nil {
		return r.unitError(ctx, apiServerUnit, err)
	}
	return errors.Join(r.journal.restarted(apiServerUnit), r.journal.restarted(vipUnit))
}

// canPassVIP reports whether this master holds a virtual IP, and there are others to take it.
func (r *run) canPassVIP(ctx context.Context) bool {
	if r.cluster.FrontDoor.VIP == "" || len(r.cluster.Masters) < 2 {
		return false
	}
	s, err := r.cfg.Host.State(ctx, vipUnit)
	return err == nil && s.MainPID != 0 && strings.HasPrefix(s.Status, "holding")
}

// dropVIP removes the unit of a virtual IP that the configuration no longer has, before the balancer stops
// listening there.
func (r *run) dropVIP(ctx context.Context) error {
	if r.cluster.FrontDoor.VIP != "" || !slices.Contains(r.order, Socket) {
		return nil
	}
	have, err := r.cfg.Host.Rendered()
	if err != nil || !slices.Contains(have, vipUnit) {
		return err
	}
	if err := r.stop(ctx, vipUnit); err != nil {
		return err
	}
	r.Say("this master no longer takes the virtual IP")
	return r.cfg.Host.Remove(ctx, vipUnit)
}
