package converge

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

// vipOnItsWay reports whether the virtual IP does not serve yet. Bootstrap waits for that only briefly: keepalived may
// hold the address until the last master has been changed.
func vipOnItsWay(r *status.Report) bool {
	held := r.VIP != nil && r.VIP.HeldBy() != ""
	reachable := r.FrontDoor == nil || r.FrontDoor.Serving == status.Yes
	serves := held && reachable
	return r.VIP != nil && !serves
}

// handOverVIP moves the virtual IP to another master, if this master holds the address and has to restart the address's
// unit or the balancer. The API server restarts at the same time, since nothing else can make the clients reconnect
// without a failed request.
func (m *Master) handOverVIP(ctx context.Context) error {
	due := slices.ContainsFunc(m.Journal.Restart, func(name string) bool {
		return name == vipUnit || name == Socket || name == systemd.FileName(master.Balancer)
	})
	if !due || !m.canPassVIP(ctx) {
		return nil
	}
	release, err := m.takeTurn(ctx, apiServerUnit)
	if err != nil {
		return err
	}
	defer release()
	m.Say("handing the virtual IP over, and restarting %s so that its clients follow", apiServerUnit)
	err = together([]string{apiServerUnit, vipUnit}, func(name string) error { return m.Host.Restart(ctx, name, false) })
	if err != nil {
		return m.unitError(ctx, apiServerUnit, err)
	}
	return errors.Join(m.Journal.Restarted(apiServerUnit), m.Journal.Restarted(vipUnit))
}

// canPassVIP reports whether this master holds a virtual IP, and there are other masters to take the address.
func (m *Master) canPassVIP(ctx context.Context) bool {
	if m.Cluster.FrontDoor.VIP == "" || len(m.Cluster.Masters) < 2 {
		return false
	}
	s, err := m.Host.State(ctx, vipUnit)
	return err == nil && s.MainPID != 0 && strings.HasPrefix(s.Status, "holding")
}
