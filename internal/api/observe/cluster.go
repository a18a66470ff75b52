package observe

import (
	"context"

	"github.com/hactl/hactl/internal/api"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/pressure"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/status/collect"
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
