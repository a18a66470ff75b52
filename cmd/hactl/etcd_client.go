package main

import (
	"crypto/tls"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcdconf"
	"github.com/hactl/hactl/internal/pki"
)

// newEtcdClient returns a client for a command: it logs nothing, and notices within seconds that
// a server is gone.
func newEtcdClient(endpoints []string, conf *tls.Config) (*clientv3.Client, error) {
	return clientv3.New(clientv3.Config{
		Endpoints: endpoints, TLS: conf, Logger: zap.NewNop(),
		DialTimeout: 2 * time.Second, DialKeepAliveTime: 10 * time.Second, DialKeepAliveTimeout: 2 * time.Second,
	})
}

// masterTLS has the certificate with which a master's commands connect to etcd.
func masterTLS(l layout.Layout) (*tls.Config, error) {
	files := etcdconf.ClientFiles(l)
	conf, err := pki.ClientTLS(pki.Files{Cert: files.Cert, Key: files.Key, CA: files.CA})
	if err != nil {
		return nil, exitcode.Errorf(exitcode.Failed, "read the certificate for etcd: %w", err).WithHint("is this a master? hactl cert ls")
	}
	return conf, nil
}
