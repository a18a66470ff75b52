package api

import (
	"context"
	"sync"
	"time"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/status/trend"
)

// PathTrends returns a master's metrics of the last week.
const PathTrends = "/v1/trends"

// trendsTimeout is how long a master may take to answer that.
const trendsTimeout = 2 * time.Second

// AskTrends asks all masters at the same time, and returns the metrics of those that respond, by name. l has
// the certificates.
func AskTrends(ctx context.Context, c *config.Cluster, l layout.Layout) map[string][]trend.Sample {
	ctx, cancel := context.WithTimeout(ctx, trendsTimeout)
	defer cancel()
	told := map[string][]trend.Sample{}
	var mu sync.Mutex
	var all sync.WaitGroup
	for _, m := range c.Masters {
		all.Go(func() {
			var samples []trend.Sample
			if askMaster(ctx, c, l, m, PathTrends, &samples) != nil {
				return // the events already say that this master is unreachable
			}
			mu.Lock()
			defer mu.Unlock()
			told[m.Name] = samples
		})
	}
	all.Wait()
	return told
}
