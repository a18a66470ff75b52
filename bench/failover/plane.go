package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/test/hostcluster"
	"github.com/hactl/hactl/test/hosts"
)

// stack is what only one kind of control plane knows.
type stack interface {
	// where returns the master that runs a part for the whole cluster.
	where(ctx context.Context, part string) (string, error)
	// settle waits until what a lost master held would be missed as quickly as usual.
	settle(ctx context.Context) error
	// ready returns nil if everything works.
	ready(ctx context.Context) error
	// resumed is called after a host was frozen or could not reach the others, to make it like one that
	// has booted.
	resumed(ctx context.Context, host string) error
}

// plane is a control plane of three masters on systemd hosts.
type plane struct {
	stack
	*masters
	name   string
	client *client
	parts  map[string]string // what the command lines of each part's processes match
	rested time.Time         // when the next failure may happen
}

// masters are the hosts of a control plane.
type masters struct {
	*hostcluster.Cluster
	config *config.Cluster
}

// peersDir is where the hosts see stock etcd.
const peersDir = "/opt/peers"

// names are the masters' names.
var names = []string{"m1", "m2", "m3"}

// up starts a control plane. It returns the plane with an error if it has to be
// shut down.
func up(ctx context.Context, name string, o options) (*plane, error) {
	cfg := hosts.Config{Names: names, Packages: []string{"strace"}}
	if name == ours {
		cfg.Names = append(cfg.Names, worker)
	} else {
		cfg.Packages = append(cfg.Packages, "curl", "haproxy", "keepalived", "socat")
	}
	peers, err := filepath.Abs(o.peers)
	if err != nil {
		return nil, err
	}
	cfg.Binds = []hosts.Bind{{Source: peers, Target: peersDir}}
	c, err := hostcluster.Up(ctx, o.bin, cfg)
	if err != nil {
		return nil, err
	}
	p := &plane{name: name, masters: &masters{Cluster: c}}
	if err := p.bootstrap(ctx); err != nil {
		return p, err
	}
	if name == ours {
		err = p.asHactl(ctx)
	} else {
		err = p.asReference(ctx)
	}
	if err == nil {
		err = waitFor(ctx, name+" to work", func() error { return p.ready(ctx) })
	}
	if err == nil {
		err = p.client.prepare(ctx)
	}
	return p, err
}

// bootstrap makes masters of the hosts, with hactl.
func (m *masters) bootstrap(ctx context.Context) error {
	text, err := m.Config(names...)
	if err != nil {
		return err
	}
	if m.config, err = config.Parse("cluster.yaml", []byte(text)); err != nil {
		return err
	}
	if err := errors.Join(m.Configure(ctx, names...), m.GiveToken(ctx, time.Hour, names...)); err != nil {
		return err
	}
	return m.Each(names, func(h *hosts.Host) error { return m.do(ctx, h.Name(), hostcluster.Hactl, "bootstrap") })
}

func (m *masters) do(ctx context.Context, host string, command ...string) error {
	_, err := m.Exec(ctx, host, command...)
	return err
}

// leader returns the master whose etcd member is the leader. All members must answer.
func (m *masters) leader(ctx context.Context) (string, error) {
	var members []struct {
		Endpoint string
		Status   struct {
			Header struct {
				ID uint64 `json:"member_id"`
			}
			Leader uint64
		}
	}
	text, err := m.etcdctl(ctx, "endpoint", "status", "--cluster", "-w", "json")
	if err != nil {
		return "", err
	}
	if err := json.Unmarshal([]byte(text), &members); err != nil {
		return "", err
	}
	if len(members) != len(names) {
		return "", fmt.Errorf("%d members of etcd answer", len(members))
	}
	for _, e := range members {
		for _, master := range m.config.Masters {
			if e.Status.Header.ID == e.Status.Leader && e.Endpoint == master.EtcdClientURL() {
				return master.Name, nil
			}
		}
	}
	return "", errors.New("etcd has no leader")
}

func (m *masters) etcdctl(ctx context.Context, args ...string) (string, error) {
	const keys = "/etc/kubernetes/pki/etcd/"
	return m.Exec(ctx, names[0], append([]string{
		peersDir + "/etcdctl", "--endpoints=" + strings.Join(m.config.EtcdClientURLs(), ","), "--command-timeout=3s",
		"--cacert=" + keys + "ca.crt", "--cert=" + keys + "healthcheck-client.crt", "--key=" + keys + "healthcheck-client.key",
	}, args...)...)
}
