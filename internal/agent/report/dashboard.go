package report

import (
	"context"
	"maps"
	"net/http"
	"time"

	"github.com/hactl/hactl/internal/api"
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

// shown is what clients with read access get: this master's metrics, and the page of `hactl
// dashboard`.
func (a *Agent) shown() (map[string]http.Handler, error) {
	all, err := a.shownMetrics()
	if err != nil {
		return nil, err
	}
	page, err := a.newDashboard()
	if err != nil {
		return nil, err
	}
	maps.Copy(all, page.Handlers())
	return all, nil
}

// newDashboard returns a dashboard that asks the agents, like the command, and only while
// somebody has it open.
func (a *Agent) newDashboard() (*dashboard.Dashboard, error) {
	c, l := a.cfg.Cluster, a.cfg.Layout
	col, err := collect.New(collect.Config{
		Cluster: c, Layout: l, Locals: map[string]layout.Layout{a.self.Name: l},
		Node: func(ctx context.Context, m config.Master) (*status.Node, error) {
			return ask(l, c, m, func(client *api.Client) (*status.Node, error) { return client.Node(ctx) })
		},
		Socket: func(ctx context.Context, _ layout.Layout) (*status.Node, error) { return a.node(ctx) },
	})
	if err != nil {
		return nil, err
	}
	var names []string
	for _, m := range c.Masters {
		names = append(names, m.Name)
	}
	events := event.Gatherer{Since: time.Now().Add(-dashboard.Memory), Ask: func(ctx context.Context, name string, q event.Query) ([]event.Event, error) {
		ctx, cancel := context.WithTimeout(ctx, masterTimeout)
		defer cancel()
		if name == a.self.Name {
			return a.events.Read(q)
		}
		m, _ := c.MasterByName(name)
		return ask(l, c, m, func(client *api.Client) ([]event.Event, error) { return client.Events(ctx, q) })
	}}
	return dashboard.New(dashboard.Config{
		Report: col.Report,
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

// ask sends a question to another master's agent.
func ask[T any](l layout.Layout, c *config.Cluster, m config.Master, question func(*api.Client) (T, error)) (answer T, err error) {
	conf, err := api.ClientTLS(l, m.Name)
	if err != nil {
		return answer, err
	}
	client, err := api.NewClient(api.ClientConfig{Address: c.AgentAddress(m), TLS: conf})
	if err != nil {
		return answer, err
	}
	defer client.Close()
	return question(client)
}
