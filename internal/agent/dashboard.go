package agent

import (
	"context"
	"time"

	"github.com/hactl/hactl/internal/api"
	"github.com/hactl/hactl/internal/base/pressure"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/status/collect"
	"github.com/hactl/hactl/internal/status/dashboard"
	"github.com/hactl/hactl/internal/status/event"
	"github.com/hactl/hactl/internal/status/trend"
)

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
