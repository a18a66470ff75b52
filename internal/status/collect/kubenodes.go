package collect

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/internal/status"
)

// KubeNodes asks an API server that is ready in r for the cluster's nodes. They are not part of a
// report, because there may be thousands.
func (c *Collector) KubeNodes(ctx context.Context, r *status.Report) ([]status.KubeNode, error) {
	i := slices.IndexFunc(r.APIServers, func(a status.APIServer) bool { return a.Ready == status.Yes })
	if i < 0 {
		return nil, errors.New("no API server is ready")
	}
	client, err := c.asAdmin(r.APIServers[i].Address)
	if err != nil {
		return nil, err
	}
	defer client.Close()
	rows, err := client.Table(ctx, apiclient.Nodes)
	var nodes []status.KubeNode
	for _, row := range rows {
		cell := func(column string) string { return strings.TrimPrefix(row[column], "<none>") }
		nodes = append(nodes, status.KubeNode{Name: cell("Name"), Address: cell("Internal-IP"), Roles: cell("Roles"), Version: cell("Version"), State: cell("Status")})
	}
	return nodes, err
}
