package bootstrap

import (
	"context"
	"slices"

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
