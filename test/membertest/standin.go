package membertest

import (
	"context"
	"crypto/tls"
	"errors"
	"net/url"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/base/logging"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/additions/standin"
	"github.com/hactl/hactl/internal/etcdcluster/etcdconf"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

// StandIn runs a StandIn for m, which is among ms.
func StandIn(t *testing.T, m *Master, l layout.Layout, ms []*Master) {
	t.Helper()
	cfg := standin.Config{
		Address: m.Cfg.LocalAddress, Logger: logging.Discard(),
		Cluster: func() (uint64, error) { return etcddata.ClusterOf(m.Cfg.StateDir) },
		Serves:  func() bool { return etcddata.Serves(m.Cfg.StateDir) },
	}
	for _, o := range ms {
		if o != m {
			u := must.Get(url.Parse(o.Cfg.ClientURL))(t)
			cfg.Others = append(cfg.Others, u.Host)
		}
	}
	if l.Root != "" {
		server := must.Get(pki.ServerTLS(pki.Files{Cert: m.Cfg.ServerTLS.Cert, Key: m.Cfg.ServerTLS.Key, CA: m.Cfg.ServerTLS.CA}))(t)
		cfg.TLS = &standin.TLS{Server: server, Client: func() (*tls.Config, string, error) {
			f := m.Cfg.ClientTLS
			conf, err := pki.ClientTLS(pki.Files{Cert: f.Cert, Key: f.Key, CA: f.CA})
			return conf, etcdconf.APIServerClient, err
		}}
	}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- standin.New(cfg).Run(ctx) }()
	t.Cleanup(func() {
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
}

// MemberID returns the ID in m's intent.
func MemberID(t *testing.T, m *Master) string {
	t.Helper()
	in := must.Get(etcddata.ReadIntent(m.Cfg.StateDir))(t)
	return in.MemberID
}

// LocalAddress returns an address for the API server of a master without TLS. Its port differs from
// those of other tests, whose stand-ins listen on all addresses, too.
func LocalAddress(m *Master) string {
	host := strings.TrimSuffix(strings.TrimPrefix(m.Cfg.ClientURL, "http://"), ":2379")
	return config.Default().EtcdLocalAddress(config.Master{Address: host})
}

// WaitServes waits until the member answers its API server.
func (m *Master) WaitServes() {
	m.TB.Helper()
	testwait.For(m.TB, m.Cfg.Name+" to answer its API server", Patience, func() error {
		if !etcddata.Serves(m.Cfg.StateDir) {
			return errors.New("not yet")
		}
		return nil
	})
}
