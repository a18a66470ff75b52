package api

import (
	"context"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
)

// PathHolding returns what etcd data is on a master's disk, whether or not its member runs.
const PathHolding = "/v1/etcd/holding"

// HoldingOf asks the agent of master m for its data. l has the certificates.
func HoldingOf(ctx context.Context, c *config.Cluster, l layout.Layout, m config.Master) (etcddata.Holding, error) {
	var h etcddata.Holding
	err := askMaster(ctx, c, l, m, PathHolding, &h)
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
