package member

import (
	"cmp"
	"context"
	"crypto/tls"
	"path/filepath"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/etcdcluster/additions/standin"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/pki"
)

// standInRetry is the pause after keys or certificates could not be read.
const standInRetry = 5 * time.Second

// standIn answers this master's API server while its etcd member does not run.
func (a *Agent) standIn(ctx context.Context) error {
	if !a.cfg.Cluster.Etcd.Uses(config.StandIn) {
		<-ctx.Done()
		return nil
	}
	for {
		s, err := a.newStandIn()
		if err == nil {
			return s.Run(ctx)
		}
		a.cfg.Logger.Warn("while this master's etcd member does not run, its API server has to wait", "err", err)
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(standInRetry):
		}
	}
}

// newStandIn returns what answers this master's API server while its etcd member does not run.
func (a *Agent) newStandIn() (*standin.StandIn, error) {
	c, l := a.cfg.Cluster, a.cfg.Layout
	authority := filepath.Join(l.PKI(), "etcd", "ca.crt")
	server, err := pki.ServerTLS(pki.Files{
		Cert: filepath.Join(l.PKI(), "etcd", "server.crt"), Key: filepath.Join(l.PKI(), "etcd", "server.key"), CA: authority,
	})
	if err != nil {
		return nil, err
	}
	args := c.APIServer.ExtraArgs
	files := pki.Files{
		Cert: cmp.Or(args["etcd-certfile"], filepath.Join(l.PKI(), "apiserver-etcd-client.crt")),
		Key:  cmp.Or(args["etcd-keyfile"], filepath.Join(l.PKI(), "apiserver-etcd-client.key")),
		CA:   authority,
	}
	var others []string
	for _, m := range c.Masters {
		if m.Name != a.self.Name {
			others = append(others, strings.TrimPrefix(m.EtcdClientURL(), "https://"))
		}
	}
	return standin.New(standin.Config{
		Address: c.EtcdLocalAddress(a.self),
		Others:  others,
		Cluster: func() (uint64, error) { return etcddata.ClusterOf(l.State()) },
		Serves:  func() bool { return etcddata.Serves(l.State()) },
		TLS:     &standin.TLS{Server: server, Client: func() (*tls.Config, string, error) { return clientOf(files) }},
		Logger:  a.cfg.Logger,
	}), nil
}

// clientOf returns the TLS configuration of a client with the certificate in files, and the common
// name in it.
func clientOf(files pki.Files) (*tls.Config, string, error) {
	conf, err := pki.ClientTLS(files)
	if err != nil {
		return nil, "", err
	}
	pair, err := conf.GetClientCertificate(nil)
	if err != nil {
		return nil, "", err
	}
	return conf, pair.Leaf.Subject.CommonName, nil
}
