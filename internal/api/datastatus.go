package api

import (
	"context"
	"sync"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
)

// PathDataStatus returns what etcd data is on a master's disk, whether or not its member runs.
const PathDataStatus = "/v1/etcd/holding"

// DataStatusOf asks the agent of master m for its data. l has the certificates.
func DataStatusOf(ctx context.Context, c *config.Cluster, l layout.Layout, m config.Master) (etcddata.DataStatus, error) {
	var h etcddata.DataStatus
	err := askMaster(ctx, c, l, m, PathDataStatus, &h)
	return h, err
}

// askMaster requests a path from the agent of master m.
func askMaster(ctx context.Context, c *config.Cluster, l layout.Layout, m config.Master, path string, into any) error {
	client, err := ClientOf(l, c, m)
	if err != nil {
		return err
	}
	defer client.Close()
	return client.get(ctx, path, into)
}

// askAll requests a path from all masters' agents at the same time, and returns the answers by name.
// It calls failed for each master that gives none.
func askAll[T any](ctx context.Context, c *config.Cluster, l layout.Layout, path string, failed func(master string, err error)) map[string]T {
	answers := map[string]T{}
	var mu sync.Mutex
	var all sync.WaitGroup
	for _, m := range c.Masters {
		all.Go(func() {
			var answer T
			if err := askMaster(ctx, c, l, m, path, &answer); err != nil {
				failed(m.Name, err)
				return
			}
			mu.Lock()
			defer mu.Unlock()
			answers[m.Name] = answer
		})
	}
	all.Wait()
	return answers
}
