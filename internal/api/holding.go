package api

import (
	"context"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
)

// PathHolding returns what etcd data are on a master's disk, whether or not its member runs.
const PathHolding = "/v1/etcd/holding"

// HoldingOf asks the agent of master m for its data. l has the certificates.
func HoldingOf(ctx context.Context, c *config.Cluster, l layout.Layout, m config.Master) (etcddata.Holding, error) {
	var h etcddata.Holding
	return h, askMaster(ctx, c, l, m, PathHolding, &h)
}

// askMaster requests a path from the agent of master m.
func askMaster(ctx context.Context, c *config.Cluster, l layout.Layout, m config.Master, path string, into any) error {
	conf, err := ClientTLS(l, m.Name)
	if err != nil {
		return err
	}
	client, err := NewClient(ClientConfig{Address: c.AgentAddress(m), TLS: conf})
	if err != nil {
		return err
	}
	defer client.Close()
	return client.get(ctx, path, into)
}
