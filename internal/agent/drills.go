package agent

import (
	"path/filepath"

	"github.com/hactl/hactl/internal/agent/part"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/drill"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/units/staticpod"
)

// newDrills returns what causes failures on this master on purpose, and repairs them.
func newDrills(env part.Env) *drill.Target {
	h := drill.Host{
		File: filepath.Join(env.Layout.State(), layout.DrillName), Units: env.Manager, Own: master.Agent,
		Balancer: env.Balancer,
		Machine:  drill.Shared{Units: env.Manager, Own: master.Agent},
		Record:   env.Record, Logger: env.Logger,
	}
	if m, own := env.Manager.(staticpod.Host); own {
		machine := &drill.Machine{Systemd: m.Manager, Dir: env.Layout.State()}
		for _, p := range env.Cluster.Ports(env.Self) {
			if p.Address == env.Self.Address && p.Port != env.Cluster.Agent.Port {
				machine.Ports = append(machine.Ports, p.Port)
			}
		}
		h.Machine = machine
	}
	return drill.NewTarget(h)
}
