package member

import (
	"cmp"
	"context"
	"crypto/tls"
	"path/filepath"
	"strings"

	"github.com/hactl/hactl/internal/agent/part"
	"github.com/hactl/hactl/internal/agent/supervise"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/etcdcluster/additions/standin"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/pki"
)

// StandIn answers this master's API server while its etcd member does not run.
type StandIn struct {
	part.Env
}

// Run serves until ctx ends. It returns an error if the keys or certificates cannot be read.
func (s *StandIn) Run(ctx context.Context) error {
	if !s.Cluster.Etcd.Uses(config.StandIn) {
		return supervise.ErrDone
	}
	server, err := s.newServer()
	if err != nil {
		return err
	}
	return server.Run(ctx)
}

func (s *StandIn) newServer() (*standin.StandIn, error) {
	c, l := s.Cluster, s.Layout
	authority := filepath.Join(l.PKI(), "etcd", "ca.crt")
	server, err := pki.ServerTLS(pki.FilesIn(filepath.Join(l.PKI(), "etcd"), "server"))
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
	for _, m := range c.OtherMasters(s.Self.Name) {
		others = append(others, strings.TrimPrefix(m.EtcdClientURL(), "https://"))
	}
	return standin.New(standin.Config{
		Address: c.EtcdLocalAddress(s.Self),
		Others:  others,
		Cluster: func() (uint64, error) { return etcddata.ClusterOf(l.State()) },
		Serves:  func() bool { return etcddata.Serves(l.State()) },
		TLS:     &standin.TLS{Server: server, Client: func() (*tls.Config, string, error) { return clientOf(files) }},
		Logger:  s.Logger,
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
