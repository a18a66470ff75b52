// Package etcdclient constructs etcd's client with the settings that all of hactl uses. It does not
// import etcd's server.
package etcdclient

import (
	"crypto/tls"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
)

// Config says where a client connects to, and how.
type Config struct {
	Endpoints   []string
	TLS         *tls.Config
	Attempts    uint              // of a call that is safe to repeat; default: etcd's, 100
	DialOptions []grpc.DialOption // applied after etcd's own
}

// New returns a client that logs nothing, and notices within 12 s that a server is gone. It does not
// wait for a connection.
func New(cfg Config) (*clientv3.Client, error) {
	return clientv3.New(clientv3.Config{
		Endpoints: cfg.Endpoints, TLS: cfg.TLS, MaxUnaryRetries: cfg.Attempts, DialOptions: cfg.DialOptions, Logger: zap.NewNop(),
		DialTimeout: 2 * time.Second, DialKeepAliveTime: 10 * time.Second, DialKeepAliveTimeout: 2 * time.Second,
	})
}
