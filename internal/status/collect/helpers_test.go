package collect

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"path/filepath"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/test/etcdtest"
	"github.com/hactl/hactl/test/must"
)

func TestMain(m *testing.M) {
	etcdtest.Main()
	goleak.VerifyTestMain(m)
}

// patience is a deadline for everything that must answer, even on a slow, busy machine.
const patience = 30 * time.Second

var errDown = errors.New("connection refused")

// root creates the keys and certificates of master m1 at 127.0.0.1.
func root(t *testing.T) layout.Layout {
	t.Helper()
	l := layout.Layout{Root: t.TempDir()}
	store := must.Get(pki.New(pki.Config{Dir: l.PKI(), Cluster: "prod"}))(t)
	must.Get(store.EnsureCAs())(t)
	must.Get(store.EnsureLeaves(pki.Leaves{Self: pki.Master{Name: "m1", Address: "127.0.0.1"}, ServiceIP: "10.96.0.1"}))(t)
	return l
}

// serve runs an HTTPS server on a free port of address, with the API server's certificate from l.
func serve(t *testing.T, l layout.Layout, address string, h http.HandlerFunc) (port int) {
	t.Helper()
	cert := must.Get(tls.LoadX509KeyPair(filepath.Join(l.PKI(), "apiserver.crt"), filepath.Join(l.PKI(), "apiserver.key")))(t)
	ln := must.Get(tls.Listen("tcp", net.JoinHostPort(address, "0"), &tls.Config{Certificates: []tls.Certificate{cert}}))(t)
	srv := &http.Server{Handler: h}
	done := make(chan error, 1)
	go func() { done <- srv.Serve(ln) }()
	t.Cleanup(func() {
		_ = srv.Close()
		<-done
	})
	return ln.Addr().(*net.TCPAddr).Port
}

// serveAt is serve on 127.0.0.1, and returns the server's address.
func serveAt(t *testing.T, l layout.Layout, h http.HandlerFunc) string {
	t.Helper()
	return fmt.Sprintf("127.0.0.1:%d", serve(t, l, "127.0.0.1", h))
}

func ready(w http.ResponseWriter, _ *http.Request) { _, _ = fmt.Fprint(w, "ok") }

// cluster returns a configuration with masters m1, m2, … at the given addresses.
func cluster(addresses ...string) *config.Cluster {
	c := &config.Cluster{
		Name: "prod", APIServer: config.APIServer{Port: 1}, FrontDoor: config.FrontDoor{Port: 1}, Agent: config.Agent{Port: 1},
		Singletons: []config.Singleton{{Name: "kube-scheduler"}, {Name: "kube-controller-manager"}},
		Etcd:       config.Etcd{Quota: 8 << 30},
	}
	for i, a := range addresses {
		c.Masters = append(c.Masters, config.Master{Name: fmt.Sprintf("m%d", i+1), Address: a})
	}
	return c
}

// wellNode returns the report of a healthy agent.
func wellNode(_ context.Context, m config.Master) (*status.Node, error) {
	return &status.Node{
		Name: m.Name, Version: "v1", Time: time.Now(),
		Processes:    []status.Process{{Name: "hactl-etcd", Active: "active"}},
		Balancer:     &status.LocalLB{Backends: []status.Backend{{Name: "m1", State: status.BackendReady}}, Connections: 3},
		Certificates: []status.Certificate{{File: "apiserver.crt", NotAfter: time.Now().AddDate(1, 0, 0)}},
	}, nil
}

// wellEtcd returns the state of a healthy etcd of c.
func wellEtcd(c *config.Cluster) func(context.Context) (status.Etcd, []status.Singleton) {
	return func(context.Context) (status.Etcd, []status.Singleton) {
		e := status.Etcd{Quorum: status.Yes, Membership: status.Yes, Leader: "m1", Term: 2}
		for _, m := range c.Masters {
			e.Members = append(e.Members, status.Member{Name: m.Name, Role: status.RoleVoter, Reachable: true, Leader: "m1", Term: 2})
		}
		return e, []status.Singleton{}
	}
}

// collectorOf returns a Collector for a real etcd, whose masters have no agents.
func collectorOf(t *testing.T, c *etcdtest.Cluster) *Collector {
	t.Helper()
	var addrs []string
	for _, m := range c.Members {
		addrs = append(addrs, m.Address)
	}
	return must.Get(New(Config{Cluster: cluster(addrs...), EtcdTLS: c.TLS(), Node: dead}))(t)
}
