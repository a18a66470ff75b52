package collect

import (
	"context"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/status/downtime"
)

// maintenance returns the machines in maintenance, from any member's local data; nil if nobody answers.
func (c *Collector) maintenance(ctx context.Context) []status.Maintenance {
	client, err := c.anyMember()
	if err != nil {
		return nil
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(ctx, c.call)
	defer cancel()
	all, _ := downtime.Read(ctx, client, clientv3.WithSerializable()) // the questions to etcd report the error
	return all.Machines()
}
