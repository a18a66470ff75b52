package collect

import (
	"context"

	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"

	"github.com/hactl/hactl/internal/addons"
	"github.com/hactl/hactl/internal/base/etcdclient"
	"github.com/hactl/hactl/internal/status"
)

// addons returns those that are not disabled, from any member's local data; nil if nobody answers, which the
// questions to etcd report.
func (c *Collector) addons(ctx context.Context) []status.Addon {
	client, err := c.anyMember()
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

// anyMember returns a client that asks one member, once. The caller closes it.
func (c *Collector) anyMember() (*clientv3.Client, error) {
	conf, err := c.etcdTLS()
	if err != nil {
		return nil, err
	}
	return etcdclient.New(etcdclient.Config{
		Endpoints: c.cfg.Cluster.EtcdClientURLs(), TLS: conf, Attempts: 1, DialOptions: []grpc.DialOption{grpc.WithChainUnaryInterceptor(failFast)},
	})
}
