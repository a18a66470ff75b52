package observe

import (
	"context"
	"net/http"
	"time"

	"github.com/hactl/hactl/internal/api"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/pressure"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/status/collect"
	"github.com/hactl/hactl/internal/status/dashboard"
	"github.com/hactl/hactl/internal/status/event"
	"github.com/hactl/hactl/internal/status/trend"
)

// Cluster is a cluster as seen from this machine.
type Cluster struct {
	Config *config.Cluster
	Layout layout.Layout // has the CAs and client certificates
	// Locals are the masters on this machine, by name; nil: the one of Layout.
	Locals map[string]layout.Layout
	// Endpoint is the control-plane endpoint, as host:port; empty: the one in Config.
	Endpoint string
	// Processes lists the processes of a local master without its agent. Required.
	Processes func(ctx context.Context, l layout.Layout) ([]status.Process, error)

	// Dev, DevDir and Paused describe a dev cluster; see collect.Config.
	Dev    bool
	DevDir string
	Paused func(ctx context.Context, l layout.Layout) []string
}

// Collector returns a collector that asks every part of the cluster.
func (c Cluster) Collector() (*collect.Collector, error) {
	if c.Locals == nil {
		c.Locals = collect.Locals(c.Config, c.Layout)
	}
	col, err := collect.New(collect.Config{
		Cluster: c.Config, Layout: c.Layout, Locals: c.Locals, FrontDoor: c.Endpoint, Dev: c.Dev, DevDir: c.DevDir, Paused: c.Paused,
		Node: api.AskAgent(c.Layout, c.Config), Socket: api.AskSocket, Overloaded: new(pressure.Meter).Overloaded,
		Local: func(l layout.Layout) collect.Sources {
			sources := collect.Local{Layout: l}.Sources()
			sources.Processes = func(ctx context.Context) ([]status.Process, error) { return c.Processes(ctx, l) }
			return sources
		},
	})
	if err != nil {
		return nil, exitcode.Errorf(exitcode.Usage, "%w", err)
	}
	return col, nil
}

// Dashboard returns the handler of the dashboard's page.
func (c Cluster) Dashboard() (http.Handler, error) {
	col, err := c.Collector()
	if err != nil {
		return nil, err
	}
	c.Locals = nil // a stopped master of a dev cluster is shown as unreachable, like a lost machine
	events := c.Events(time.Now().Add(-dashboard.Memory), "")
	d, err := dashboard.New(dashboard.Config{
		Report: col.Report,
		Nodes:  col.KubeNodes,
		Events: func(ctx context.Context) (_ []event.Event, unreachable []string, _ error) {
			r, err := events.Next(ctx)
			for _, s := range r.Unreachable {
				unreachable = append(unreachable, s.Master)
			}
			return r.Events, unreachable, err
		},
		Trends: func(ctx context.Context) map[string][]trend.Sample {
			trends := api.AskTrends(ctx, c.Config, c.Layout)
			for name, local := range collect.Locals(c.Config, c.Layout) {
				if _, ok := trends[name]; !ok {
					trends[name], _ = trend.Read(local.TrendsFile()) // without the file there are no trends
				}
			}
			return trends
		},
	})
	if err != nil {
		return nil, err
	}
	return d.Handler(), nil
}
