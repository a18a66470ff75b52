package agent

import (
	"path/filepath"

	"github.com/hactl/hactl/internal/drill"
	"github.com/hactl/hactl/internal/lb"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/units/systemd"
)

// newDrills returns what causes failures on this master on purpose, and repairs them.
func (a *Agent) newDrills() *drill.Target {
	h := drill.Host{
		File: filepath.Join(a.cfg.Layout.State(), "drill.json"), Units: a.cfg.Manager, Own: master.Agent,
		Balancer: lb.NewClient(a.cfg.Layout.LBAdminSocket()),
		Machine:  drill.Shared{Units: a.cfg.Manager, Own: master.Agent},
		Record:   a.events.Record, Logger: a.cfg.Logger,
	}
	if m, own := a.cfg.Manager.(*systemd.Manager); own {
		machine := &drill.Machine{Systemd: m, Dir: a.cfg.Layout.State()}
		for _, p := range a.cfg.Cluster.Ports(a.self) {
			if p.Address == a.self.Address && p.Port != a.cfg.Cluster.Agent.Port {
				machine.Ports = append(machine.Ports, p.Port)
			}
		}
		h.Machine = machine
	}
	return drill.NewTarget(h)
}
