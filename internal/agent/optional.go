package agent

import (
	"context"
	"net/http"
	"path/filepath"
	"time"

	"github.com/hactl/hactl/internal/agent/nodefailover"
	"github.com/hactl/hactl/internal/agent/part"
	"github.com/hactl/hactl/internal/agent/storage"
	"github.com/hactl/hactl/internal/api"
	"github.com/hactl/hactl/internal/base/pressure"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/drill"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/status/collect"
	"github.com/hactl/hactl/internal/status/dashboard"
	"github.com/hactl/hactl/internal/status/event"
	"github.com/hactl/hactl/internal/status/trend"
	"github.com/hactl/hactl/internal/units/staticpod"
)

// optionalParts are the parts that a master can do without. No other file of the agent imports them.
type optionalParts struct {
	drills   *drill.Target
	storage  *storage.Controller
	failover *nodefailover.Controller // nil: nodeFailover is off, or this machine is a spare
}

func newOptionalParts(s *shared) (o optionalParts, err error) {
	o.drills, o.storage = newDrills(s.Env), &storage.Controller{Env: s.Env}
	if !s.IsSpare && s.Cluster.Failover() != config.FailoverOff {
		o.failover, err = nodefailover.New(s.Env)
	}
	return o, err
}

func (o optionalParts) optionalHandlers() map[string]http.Handler {
	all := map[string]http.Handler{"POST " + drill.Path: o.drills, "DELETE " + drill.Path: o.drills}
	if o.failover != nil {
		all["GET "+nodefailover.Path] = o.failover
	}
	return all
}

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

// newDashboard returns the page of `hactl dashboard`. Like the command it asks the agents, and only while
// somebody has it open.
func (a *Agent) newDashboard() (*dashboard.Dashboard, error) {
	c, l := a.Cluster, a.Layout
	col, err := collect.New(collect.Config{
		Cluster: c, Layout: l, Locals: map[string]layout.Layout{a.Self.Name: l}, Overloaded: new(pressure.Meter).Overloaded,
		Node:   api.AskAgent(l, c),
		Socket: func(ctx context.Context, _ layout.Layout) (*status.Node, error) { return a.status(ctx) },
	})
	if err != nil {
		return nil, err
	}
	names := c.MasterNames()
	events := event.Gatherer{Since: time.Now().Add(-dashboard.Memory), Ask: func(ctx context.Context, name string, q event.Query) ([]event.Event, error) {
		if name == a.Self.Name {
			return a.events.Read(q)
		}
		m, _ := c.MasterByName(name)
		return api.AskEvents(ctx, c, l, m, q)
	}}
	return dashboard.New(dashboard.Config{
		Report: col.Report,
		Nodes:  col.KubeNodes,
		Events: func(ctx context.Context) (gathered []event.Event, silent []string, err error) {
			gathered, without := events.Gather(ctx, names)
			for _, s := range without {
				silent = append(silent, s.Master)
			}
			return gathered, silent, nil
		},
		Trends: func(ctx context.Context) map[string][]trend.Sample { return api.AskTrends(ctx, c, l) },
	})
}
