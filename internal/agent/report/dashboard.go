package report

import (
	"context"
	"time"

	"github.com/hactl/hactl/internal/api"
	"github.com/hactl/hactl/internal/base/pressure"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/status/collect"
	"github.com/hactl/hactl/internal/status/dashboard"
	"github.com/hactl/hactl/internal/status/event"
	"github.com/hactl/hactl/internal/status/trend"
)

// masterTimeout is how long another master may take to return its events.
const masterTimeout = 3 * time.Second

// Dashboard is the page of `hactl dashboard`. Like the command it asks the agents, and only while
// somebody has it open.
type Dashboard struct {
	Cluster *config.Cluster
	Self    config.Master
	Layout  layout.Layout
	Node    func(context.Context) (*status.Node, error) // returns this master's status
	Events  func(event.Query) ([]event.Event, error)    // and its events
}

// Page returns the page.
func (d *Dashboard) Page() (*dashboard.Dashboard, error) {
	c, l := d.Cluster, d.Layout
	col, err := collect.New(collect.Config{
		Cluster: c, Layout: l, Locals: map[string]layout.Layout{d.Self.Name: l}, Overloaded: new(pressure.Meter).Overloaded,
		Node:   api.AskAgent(l, c),
		Socket: func(ctx context.Context, _ layout.Layout) (*status.Node, error) { return d.Node(ctx) },
	})
	if err != nil {
		return nil, err
	}
	names := c.MasterNames()
	events := event.Gatherer{Since: time.Now().Add(-dashboard.Memory), Ask: func(ctx context.Context, name string, q event.Query) ([]event.Event, error) {
		ctx, cancel := context.WithTimeout(ctx, masterTimeout)
		defer cancel()
		if name == d.Self.Name {
			return d.Events(q)
		}
		m, _ := c.MasterByName(name)
		client, err := api.ClientOf(l, c, m)
		if err != nil {
			return nil, err
		}
		defer client.Close()
		return client.Events(ctx, q)
	}}
	return dashboard.New(dashboard.Config{
		Report: col.Report,
		Nodes:  col.KubeNodes,
		Events: func(ctx context.Context) (told []event.Event, silent []string, err error) {
			told, without := events.Gather(ctx, names)
			for _, s := range without {
				silent = append(silent, s.Master)
			}
			return told, silent, nil
		},
		Trends: func(ctx context.Context) map[string][]trend.Sample { return api.AskTrends(ctx, c, l) },
	})
}
