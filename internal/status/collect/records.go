package collect

import (
	"context"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/hactl/hactl/internal/addons"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/status/downtime"
)

// addons returns those that are not disabled, from any member's local data; nil if nobody answers, which the
// questions to etcd report.
func (c *Collector) addons(ctx context.Context) []status.Addon {
	client, err := c.dialEtcd(c.cfg.Cluster.EtcdClientURLs()...)
	if err != nil {
		return nil
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(ctx, c.call)
	defer cancel()
	all, err := addons.List(ctx, client, clientv3.WithSerializable())
	if err != nil {
		return nil
	}
	var shown []status.Addon
	for _, a := range all {
		if s := a.Status; s.State != addons.Disabled {
			shown = append(shown, status.Addon{
				Name: a.Name, BuiltIn: a.BuiltIn, State: s.State, Since: s.Since, Message: s.Message, Objects: a.Objects, Ready: s.Ready, Drifted: len(s.Drifted),
				Outage: s.Outage,
			})
		}
	}
	return shown
}

// maintenance returns the machines in maintenance, from any member's local data; nil if nobody answers.
func (c *Collector) maintenance(ctx context.Context) []status.Maintenance {
	client, err := c.dialEtcd(c.cfg.Cluster.EtcdClientURLs()...)
	if err != nil {
		return nil
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(ctx, c.call)
	defer cancel()
	all, _ := downtime.Read(ctx, client, clientv3.WithSerializable()) // the questions to etcd report the error
	return all.Machines()
}
