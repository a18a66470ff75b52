package restore

import (
	"context"
	"time"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/ops/connect"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/status/collect"
)

// AddWorkloads adds those that wait for a lost node or a missing volume to the status of a restore that is done.
// It only explains, and so has no error.
func (r *Result) AddWorkloads(ctx context.Context, l layout.Layout) {
	if r.Start == nil || r.Start.Report == nil {
		return
	}
	if cluster, err := config.Load(l); err != nil || cluster.IsPractice() {
		return
	}
	api, err := connect.API(l)
	if err != nil {
		return
	}
	defer api.Close()
	ctx, cancel := context.WithTimeout(ctx, 20*time.Second)
	defer cancel()
	r.Start.Report.Workloads = collect.Workloads(ctx, api, r.Start.Master)
	status.Judge(r.Start.Report)
}
