package api

import (
	"context"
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
	return askAll[[]trend.Sample](ctx, c, l, PathTrends, func(string, error) {}) // the events already say who is unreachable
}
