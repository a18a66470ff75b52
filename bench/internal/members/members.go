// Package members runs three etcd members for a benchmark, either hactl's or upstream's.
package members

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcdconf"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/internal/units/process"
)

// Cluster consists of three members with mutual TLS, which sync their files.
type Cluster struct {
	URLs []string // for clients

	dir     string
	masters []layout.Layout
	cas     pki.CASet // shared by all
	members []*process.Process
}

// Start starts three members with program, which is hactl or a stock etcd, at addresses in
// 127.211.subnet.0/24.
func Start(ctx context.Context, program string, subnet int) (*Cluster, error) {
	c := &Cluster{}
	var err error
	if c.dir, err = os.MkdirTemp("", "hactl-bench-etcd-"); err != nil {
		return nil, err
	}
	conf := config.Default()
	conf.Name = "bench"
	for i := range 3 {
		conf.Masters = append(conf.Masters, config.Master{Name: fmt.Sprintf("m%d", i+1), Address: fmt.Sprintf("127.211.%d.%d", subnet, i+1)})
	}
	c.URLs = conf.EtcdClientURLs()
	for _, m := range conf.Masters {
		l, err := c.prepare(conf, m)
		if err != nil {
			return nil, errors.Join(err, c.Close())
		}
		args := []string{"etcd", "run", "--root", l.Root, "--name", m.Name}
		if filepath.Base(program) == "etcd" {
			args = stockArgs(conf, m, l)
		}
		log, err := os.Create(filepath.Join(c.dir, m.Name+".log"))
		if err != nil {
			return nil, errors.Join(err, c.Close())
		}
		p, err := process.Start(process.Config{Path: program, Args: args, Stderr: log})
		_ = log.Close()
		if err != nil {
			return nil, errors.Join(err, c.Close())
		}
		c.members = append(c.members, p)
	}
	cl, err := c.Client(c.URLs...)
	if err != nil {
		return nil, errors.Join(err, c.Close())
	}
	defer cl.Close()
	for until := time.Now().Add(time.Minute); ; time.Sleep(100 * time.Millisecond) {
		if err = c.healthy(ctx, cl); err == nil {
			return c, nil
		}
		if time.Now().After(until) || ctx.Err() != nil {
			return nil, errors.Join(fmt.Errorf("three members with one leader: %w", err), c.Close())
		}
	}
}

// prepare creates a master's files.
func (c *Cluster) prepare(conf *config.Cluster, m config.Master) (layout.Layout, error) {
	l := layout.Layout{Root: filepath.Join(c.dir, m.Name)}
	if err := l.MkdirAll(); err != nil {
		return l, err
	}
	store, err := pki.New(pki.Config{Dir: l.PKI(), Cluster: conf.Name})
	if err != nil {
		return l, err
	}
	if len(c.masters) > 0 {
		_, err = store.WriteCAs(c.cas)
	} else if _, err = store.EnsureCAs(); err == nil {
		c.cas, err = store.ReadCAs()
	}
	if err != nil {
		return l, err
	}
	c.masters = append(c.masters, l)
	if _, err := store.EnsureLeaves(pki.Leaves{Self: pki.Master{Name: m.Name, Address: m.Address}, ServiceIP: "10.96.0.1"}); err != nil {
		return l, err
	}
	text, err := config.Marshal(conf)
	if err != nil {
		return l, err
	}
	if err := os.WriteFile(l.ConfigFile(), text, 0o600); err != nil {
		return l, err
	}
	return l, etcddata.WriteIntent(l.State(), l.EtcdData(), etcddata.NewIntent(conf.Name, m.Name, etcdconf.Peers(conf)))
}

func stockArgs(conf *config.Cluster, m config.Master, l layout.Layout) []string {
	var cluster []string
	for _, p := range etcdconf.Peers(conf) {
		cluster = append(cluster, p.Name+"="+p.URL)
	}
	file := func(name string) string { return filepath.Join(l.PKI(), "etcd", name) }
	return []string{
		"--name", m.Name, "--data-dir", l.EtcdData(), "--log-level", "fatal", "--quota-backend-bytes", fmt.Sprint(int64(conf.Etcd.Quota)),
		"--listen-client-urls", m.EtcdClientURL(), "--advertise-client-urls", m.EtcdClientURL(),
		"--listen-client-http-urls", "https://" + net.JoinHostPort(m.Address, "2389"), // gRPC is faster on a port of its own
		"--listen-peer-urls", m.EtcdPeerURL(), "--initial-advertise-peer-urls", m.EtcdPeerURL(), "--initial-cluster", strings.Join(cluster, ","),
		"--client-cert-auth", "--trusted-ca-file", file("ca.crt"), "--cert-file", file("server.crt"), "--key-file", file("server.key"),
		"--peer-client-cert-auth", "--peer-trusted-ca-file", file("ca.crt"), "--peer-cert-file", file("peer.crt"), "--peer-key-file", file("peer.key"),
	}
}

// Client returns a client that is configured like a kube-apiserver's.
func (c *Cluster) Client(urls ...string) (*clientv3.Client, error) {
	file := filepath.Join(c.masters[0].PKI(), "apiserver-etcd-client")
	conf, err := pki.ClientTLS(pki.Files{Cert: file + ".crt", Key: file + ".key", CA: etcdconf.ClientFiles(c.masters[0]).CA})
	if err != nil {
		return nil, err
	}
	return clientv3.New(clientv3.Config{Endpoints: urls, TLS: conf, Logger: zap.NewNop(), DialTimeout: 5 * time.Second})
}

// Env returns the environment with which hactl and etcdctl find the members.
func (c *Cluster) Env() []string {
	files := etcdconf.ClientFiles(c.masters[0])
	return []string{
		"HACTL_ROOT=" + c.masters[0].Root, "ETCDCTL_ENDPOINTS=" + strings.Join(c.URLs, ","),
		"ETCDCTL_CACERT=" + files.CA, "ETCDCTL_CERT=" + files.Cert, "ETCDCTL_KEY=" + files.Key,
	}
}

// Close kills the members, and removes their files.
func (c *Cluster) Close() error {
	var errs []error
	for _, p := range c.members {
		errs = append(errs, p.Kill())
	}
	for _, p := range c.members {
		<-p.Done()
	}
	return errors.Join(append(errs, os.RemoveAll(c.dir))...)
}

// healthy returns an error unless all members have the same leader.
func (c *Cluster) healthy(ctx context.Context, cl *clientv3.Client) error {
	var leaders []uint64
	for _, url := range c.URLs {
		ctx, cancel := context.WithTimeout(ctx, time.Second)
		st, err := cl.Status(ctx, url)
		cancel()
		if err != nil {
			return err
		}
		leaders = append(leaders, st.Leader)
	}
	if leaders[0] == 0 || len(slices.Compact(leaders)) != 1 {
		return fmt.Errorf("leaders %x", leaders)
	}
	return nil
}
