// Package connect gives a command on a master its clients for etcd and the API, with that master's credentials.
// No function waits for a server, and the caller closes what it gets.
package connect

import (
	"crypto/tls"
	"path/filepath"

	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"

	"github.com/hactl/hactl/internal/base/etcdclient"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcdconf"
	"github.com/hactl/hactl/internal/kube"
	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/pki"
)

// Cluster loads the master's configuration, and returns it with a client for all its etcd members.
func Cluster(l layout.Layout) (*config.Cluster, *clientv3.Client, error) {
	cluster, err := config.Load(l)
	if err != nil {
		return nil, nil, err
	}
	client, err := Etcd(l, cluster.EtcdClientURLs()...)
	return cluster, client, err
}

// Etcd returns a client for the etcd members at these URLs.
func Etcd(l layout.Layout, urls ...string) (*clientv3.Client, error) {
	conf, err := master.EtcdTLS(l)
	if err != nil {
		return nil, err
	}
	return etcdclient.New(etcdclient.Config{Endpoints: urls, TLS: conf})
}

// EtcdAsAPIServer returns a client for one member that may write Kubernetes' keys.
func EtcdAsAPIServer(l layout.Layout, url string, options ...grpc.DialOption) (*clientv3.Client, error) {
	file := filepath.Join(l.PKI(), "apiserver-etcd-client")
	conf, err := pki.ClientTLS(pki.Files{Cert: file + ".crt", Key: file + ".key", CA: etcdconf.ClientFiles(l).CA})
	if err != nil {
		return nil, err
	}
	return etcdclient.New(etcdclient.Config{Endpoints: []string{url}, TLS: conf, DialOptions: options})
}

// EtcdTLS is master.EtcdTLS without its exit code and hint, for commands that know that they run on a master.
func EtcdTLS(l layout.Layout) (*tls.Config, error) {
	files := etcdconf.ClientFiles(l)
	return pki.ClientTLS(pki.Files{Cert: files.Cert, Key: files.Key, CA: files.CA})
}

// GossipKey returns the key that encrypts hactl's secret records in etcd.
func GossipKey(l layout.Layout) ([]byte, error) {
	store, err := pki.New(pki.Config{Dir: l.PKI()})
	if err != nil {
		return nil, err
	}
	return store.ReadGossipKey()
}

// API returns a client for the API that has every right. If the kubeconfig is missing or unreadable, the error has a hint.
func API(l layout.Layout) (*apiclient.Client, error) {
	api, err := kube.API(l.Kubeconfig("super-admin"))
	return api, pki.WithHint(err)
}
