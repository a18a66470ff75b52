package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/test/hosts"
	"github.com/hactl/hactl/test/images"
	"github.com/hactl/hactl/test/node"
	"github.com/hactl/hactl/test/whole"
)

// stack is what only one kind of control plane knows.
type stack interface {
	// pattern returns what the command lines of a part's processes match.
	pattern(part string) string
	// scheduler returns the master whose scheduler is the active one.
	scheduler(ctx context.Context) (string, error)
	// settle waits until what f takes away would be missed as quickly as usual.
	settle(ctx context.Context, f failure) error
	// works returns nil if all its own parts work.
	works(ctx context.Context) error
	// moveAddress makes the host give the virtual IP up, as an administrator would before maintenance.
	moveAddress(ctx context.Context, host string) error
	// standBy lets it have the virtual IP again.
	standBy(ctx context.Context, host string) error
}

// plane is a cluster of three masters and a worker on systemd hosts, with its clients.
type plane struct {
	stack
	*whole.Cluster
	options
	name    string
	config  *config.Cluster
	macs    map[string]string // by master
	clients []*client
	admin   *client      // the one on the worker, which also does what is not measured
	leave   func() error // ends the idle watches, and the share of the CPUs

	harmed string    // the master whose failure is not yet undone
	rested time.Time // when etcd or an API server may fail again
	lossy  time.Time // when a master last stopped losing packets
}

const (
	// peersDir is where the hosts see stock etcd.
	peersDir = "/opt/peers"
	worker   = "w1"
	// virtual is the address that moves between the masters.
	virtual = "10.245.1.250"
)

// up returns a stack in which everything works.
func up(ctx context.Context, name string, o options) (cluster, error) {
	peers, err := filepath.Abs(o.peers)
	if err != nil {
		return nil, err
	}
	shape := whole.Options{Workers: 1, MastersAsNodes: "none", Config: clusterSettings(name, o.workload), Lab: hosts.Config{
		Packages: []string{"haproxy", "keepalived", "socat", "strace"},
		Binds:    []hosts.Bind{{Source: peers, Target: peersDir}},
	}}
	if o.workload != noWorkload {
		shape.MastersAsNodes = "schedulable"
	}
	if slices.ContainsFunc(o.failures, failure.needsDatabase) {
		shape.Images = images.Postgres()
	}
	c, err := whole.Prepare(ctx, shape)
	if err != nil {
		return nil, err
	}
	p := &plane{Cluster: c, options: o, name: name, macs: map[string]string{}, leave: func() error { return nil }}
	var unshare func() error
	if err = p.start(ctx); err == nil {
		unshare, err = p.ShareCPU()
	}
	if err != nil {
		return nil, errors.Join(err, p.close(context.WithoutCancel(ctx)))
	}
	disperse := crowd(ctx, p.admin, o.Watches)
	p.leave = func() error { disperse(); return unshare() }
	if o.workload != noWorkload {
		return &appPlane{plane: p}, nil
	}
	return p, nil
}

// close saves the hosts' journals, and shuts the lab down.
func (p *plane) close(ctx context.Context) error {
	dir := filepath.Join(p.journals, time.Now().Format("20060102-150405-")+p.name)
	if err := errors.Join(p.leave(), os.MkdirAll(dir, 0o755)); err != nil {
		return errors.Join(err, p.Down(ctx))
	}
	return errors.Join(p.Each(p.Names(), func(h *hosts.Host) error {
		ctx, cancel := context.WithTimeout(ctx, 20*time.Second)
		defer cancel()
		_ = h.Thaw(ctx) // an interrupted run may have left it frozen
		out, err := h.Exec(ctx, "journalctl", "--no-pager", "-o", "short-precise")
		if err != nil {
			out += err.Error()
		}
		return os.WriteFile(filepath.Join(dir, h.Name()), []byte(out), 0o644)
	}), p.Down(ctx))
}

// clusterSettings returns the sections of cluster.yaml with which hactl sets a stack up.
func clusterSettings(name string, w workload) string {
	dns, own := "replicas: 4", "frontDoor: {vip: "+virtual+"}\n"
	switch w {
	case noWorkload:
		dns = "replicas: 1"
	case onlyAddons:
		// Each node has one CoreDNS, as with stock. The daily test restore would run during the measurement.
		dns += ", everyNode: false"
		own += "nodeFailover: evict\netcd: {backup: {rehearse: never}}\n"
	case applications, defaultTimers:
		own += "nodeFailover: fence\n"
	}
	all := fmt.Sprintf("addons: {metrics: {enabled: false}, dns: {%s}, storage: {enabled: %t}}\n", dns, w != noWorkload)
	if name == ours {
		return all + own
	}
	return all + "nodeFailover: off\napiServer: {podAccess: stock}\n"
}

// fences reports whether the cluster has nodeFailover: fence.
func (p *plane) fences() bool {
	return p.name == ours && (p.workload == applications || p.workload == defaultTimers)
}

// start lets hactl make the cluster, replaces hactl unless it is the stack, and connects the clients.
func (p *plane) start(ctx context.Context) error {
	if p.fences() {
		if err := p.Each(p.Names(), func(h *hosts.Host) error { return node.Watchdog(ctx, h) }); err != nil {
			return err
		}
	}
	if err := p.Start(ctx); err != nil {
		return err
	}
	text, err := p.Host(1).ReadFile(ctx, whole.ConfigFile)
	if err != nil {
		return err
	}
	if p.config, err = config.Parse(whole.ConfigFile, text); err != nil {
		return err
	}
	for _, name := range p.Masters {
		mac, err := p.Exec(ctx, name, "cat", "/sys/class/net/host0/address")
		if err != nil {
			return err
		}
		p.macs[name] = strings.TrimSpace(mac)
	}
	if err := p.connect(ctx); err != nil {
		return err
	}
	p.stack = hactl{p}
	if p.name != ours {
		s := stock{p}
		if err := s.install(ctx); err != nil {
			return err
		}
		p.stack = s
	}
	return waitFor(ctx, "everything to work", func() error { return p.ready(ctx) })
}

// ready returns nil if everything works, and each client's path leads to all API servers.
func (p *plane) ready(ctx context.Context) error {
	if _, err := p.addressHolder(ctx); err != nil {
		return err
	}
	return p.works(ctx)
}

func (p *plane) do(ctx context.Context, host string, command ...string) error {
	_, err := p.Exec(ctx, host, command...)
	return err
}

// leader returns the master whose etcd member is the leader, and each master's member ID. All members
// must answer.
func (p *plane) leader(ctx context.Context) (leader string, ids map[string]uint64, err error) {
	var members []struct {
		Endpoint string
		Status   struct {
			Header struct {
				ID uint64 `json:"member_id"`
			}
			Leader uint64
		}
	}
	text, err := p.etcdctl(ctx, "endpoint", "status", "-w", "json")
	if err != nil {
		return "", nil, err
	}
	if err := json.Unmarshal([]byte(text), &members); err != nil {
		return "", nil, err
	}
	ids = map[string]uint64{}
	for _, e := range members {
		for _, m := range p.config.Masters {
			if e.Endpoint != m.EtcdClientURL() {
				continue
			}
			if ids[m.Name] = e.Status.Header.ID; e.Status.Header.ID == e.Status.Leader {
				leader = m.Name
			}
		}
	}
	if len(ids) != len(p.Masters) || leader == "" {
		return "", nil, fmt.Errorf("%d members of etcd answer, and the leader is %q", len(ids), leader)
	}
	return leader, ids, nil
}

// makeLeader moves etcd's leadership to the host.
func (p *plane) makeLeader(ctx context.Context, host string) error {
	leader, ids, err := p.leader(ctx)
	if err == nil && leader != host {
		_, err = p.etcdctl(ctx, "move-leader", strconv.FormatUint(ids[host], 16))
	}
	return err
}

func (p *plane) etcdctl(ctx context.Context, args ...string) (string, error) {
	const keys = "/etc/kubernetes/pki/etcd/"
	return p.Exec(ctx, p.Masters[0], append([]string{
		peersDir + "/etcdctl", "--endpoints=" + strings.Join(p.config.EtcdClientURLs(), ","), "--command-timeout=3s",
		"--cacert=" + keys + "ca.crt", "--cert=" + keys + "healthcheck-client.crt", "--key=" + keys + "healthcheck-client.key",
	}, args...)...)
}
