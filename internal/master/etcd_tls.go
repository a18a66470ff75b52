package master

import (
	"crypto/tls"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcdconf"
	"github.com/hactl/hactl/internal/pki"
)

// EtcdTLS returns the TLS configuration with which commands on a master connect to etcd.
func EtcdTLS(l layout.Layout) (*tls.Config, error) {
	files := etcdconf.ClientFiles(l)
	conf, err := pki.ClientTLS(pki.Files{Cert: files.Cert, Key: files.Key, CA: files.CA})
	if err != nil {
		return nil, exitcode.Errorf(exitcode.Failed, "read the certificate for etcd: %w", err).WithHint("is this a master? hactl cert ls")
	}
	return conf, nil
}
