package collect

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/internal/kube/workload"
	"github.com/hactl/hactl/internal/status"
)

// workloadsEvery is for how long repeated reports have the same workloads.
const workloadsEvery = 10 * time.Second

// WithWorkloads returns a Report for people, which also has the workloads that wait. That may take Timeout once
// more. The function must not be called concurrently.
func (c *Collector) WithWorkloads() func(context.Context) *status.Report {
	var found status.Workloads
	var asked time.Time
	return func(ctx context.Context) *status.Report {
		r := c.Report(ctx)
		i := slices.IndexFunc(r.APIServers, func(a status.APIServer) bool { return a.Ready == status.Yes })
		if i < 0 || c.cfg.Cluster.IsPractice() {
			return r
		}
		if time.Since(asked) >= workloadsEvery {
			api, err := c.asAdmin(r.APIServers[i].Address)
			if err != nil {
				return r
			}
			defer api.Close()
			ctx, cancel := context.WithTimeout(ctx, timeoutFactor(c.cfg.Overloaded)*c.timeout)
			defer cancel()
			found, asked = Workloads(ctx, api, ""), time.Now()
		}
		r.Workloads = found
		status.Judge(r)
		return r
	}
}

// Workloads returns those that wait for a lost node or a missing volume. restored names this master if it has just
// been restored. An API server that does not even list the nodes has reasons of its own.
func Workloads(ctx context.Context, api *apiclient.Client, restored string) (found status.Workloads) {
	view, err := workload.Look(ctx, api)
	if err == nil && restored != "" {
		err = view.AfterRestore(ctx, restored)
	}
	if err != nil {
		return found
	}
	all, err := view.Stranded(ctx)
	for _, s := range all {
		found.Waiting = append(found.Waiting, status.Workload{Name: s.Workload, Text: s.String(), Hint: s.Hint()})
	}
	if err != nil {
		found.Incomplete = err.Error()
	} else if len(all) == workload.MaxStranded {
		found.Incomplete = fmt.Sprintf("hactl stops after %d that wait", len(all))
	}
	return found
}
