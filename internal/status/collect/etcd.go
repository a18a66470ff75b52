package collect

import (
	"context"
	"crypto/tls"
	"path/filepath"
	"strings"
	"sync"

	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"

	"github.com/hactl/hactl/internal/base/etcdclient"
	"github.com/hactl/hactl/internal/etcdcluster/etcdadmin"
	"github.com/hactl/hactl/internal/lease/etcdlock"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/internal/status"
)

// etcdFacts is what etcd reported about itself and the singletons.
type etcdFacts struct {
	members []etcdadmin.MemberStatus // from each member itself, with or without a quorum
	agreed  []etcdlock.Info          // from a linearizable read, which proves that there is a quorum
	err     error                    // why agreed is missing
	memory  []etcdlock.Info          // from one member's local data
	memErr  error                    // why memory is missing
}

// etcd asks the members for their state, and reads the singletons twice: linearizably, and from
// one member's local data. All at the same time, since without a quorum the first read has no
// answer before its deadline.
func (c *Collector) etcd(ctx context.Context) (status.Etcd, []status.Singleton) {
	conf, err := c.etcdTLS()
	if err != nil {
		return unknownEtcd(c.cfg.Cluster, err), listed(c.cfg.Cluster, nil, "")
	}
	urls := c.cfg.Cluster.EtcdClientURLs()
	client, err := etcdlock.Dial(etcdlock.Config{Endpoints: urls, TLS: conf})
	if err != nil {
		return unknownEtcd(c.cfg.Cluster, err), listed(c.cfg.Cluster, nil, "")
	}
	defer func() { _ = client.Close() }()

	var said etcdFacts
	var wg sync.WaitGroup
	wg.Go(func() { said.members = etcdadmin.ObserveWithin(ctx, urls, conf, max(etcdadmin.ObserveTimeout, c.call)) })
	read := func(into *[]etcdlock.Info, why *error, serializable bool) {
		ctx, cancel := context.WithTimeout(ctx, c.call)
		defer cancel()
		*into, *why = etcdlock.List(ctx, client, serializable)
		if *why != nil && ctx.Err() != nil {
			*why = ctx.Err() // etcd may end the call first, with another error
		}
	}
	wg.Go(func() { read(&said.agreed, &said.err, false) })
	wg.Go(func() { read(&said.memory, &said.memErr, true) })
	wg.Wait()

	e := join(c.cfg.Cluster, said)
	switch {
	case said.err == nil:
		return e, listed(c.cfg.Cluster, said.agreed, status.Linearizable)
	case said.memErr == nil:
		return e, listed(c.cfg.Cluster, said.memory, status.Stale)
	default:
		return e, listed(c.cfg.Cluster, nil, "")
	}
}

// untrusted reports whether a call failed because of certificates, which says nothing about etcd.
func untrusted(text string) bool {
	return strings.Contains(text, "certificate") || strings.Contains(text, "tls:") || strings.Contains(text, "x509:")
}

// dialEtcd returns a client that asks one of the endpoints, once. The caller closes it.
func (c *Collector) dialEtcd(endpoints ...string) (*clientv3.Client, error) {
	conf, err := c.etcdTLS()
	if err != nil {
		return nil, err
	}
	return etcdclient.New(etcdclient.Config{
		Endpoints: endpoints, TLS: conf, Attempts: 1, DialOptions: []grpc.DialOption{grpc.WithChainUnaryInterceptor(failFast)},
	})
}

// failFast makes calls to a member that is down fail without waiting for it.
func failFast(ctx context.Context, method string, req, reply any, conn *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption) error {
	return invoke(ctx, method, req, reply, conn, append(opts, grpc.WaitForReady(false))...)
}

// etcdTLS returns the TLS configuration for etcd.
func (c *Collector) etcdTLS() (*tls.Config, error) {
	if c.cfg.EtcdTLS != nil {
		return c.cfg.EtcdTLS, nil
	}
	return pki.ClientTLS(pki.FilesIn(filepath.Join(c.cfg.Layout.PKI(), "etcd"), "healthcheck-client"))
}
