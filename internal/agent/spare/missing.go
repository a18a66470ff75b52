package spare

import (
	"context"
	"errors"
	"net"
	"net/url"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/hactl/hactl/internal/agent/etcdconn"
	"github.com/hactl/hactl/internal/agent/part"
	"github.com/hactl/hactl/internal/api"
	"github.com/hactl/hactl/internal/base/inject"
	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/status"
)

const (
	// missingEvery is the pause between two checks for lost masters.
	missingEvery = 30 * time.Second
	// connectTimeout is how long a machine may take to accept or refuse a connection.
	connectTimeout = 3 * time.Second
)

// Missing measures how long other masters have been lost: neither their agents nor anything else
// on them responds. It counts only the time while this master was checking and its member had a
// leader: a master that is off or cut off cannot tell. So a new agent starts at zero, and no other
// machine's clock matters.
type Missing struct {
	part.Env
	configHash func() string          // of this master's configuration; see api.Missing
	agentAlive func(name string) bool // reports whether another master's agent is alive

	others []config.Master
	follow func(ctx context.Context) bool             // reports whether this master's member follows a leader
	isOn   func(ctx context.Context, url string) bool // reports whether the machine answers at all
	gauge  *prometheus.GaugeVec
	maxGap time.Duration // the maximum that counts between two checks: this machine may have slept

	mu        sync.Mutex
	gone      map[string]time.Duration
	lastCheck time.Time
}

// NewMissing returns a Missing that has counted nothing yet.
func NewMissing(env part.Env, configHash func() string, agentAlive func(name string) bool) *Missing {
	m := &Missing{
		Env: env, configHash: configHash, agentAlive: agentAlive, gone: map[string]time.Duration{}, maxGap: 2 * missingEvery, isOn: isOn,
		others: env.Cluster.OtherMasters(env.Self.Name),
		follow: func(ctx context.Context) bool { return etcdconn.HasLeader(ctx, env.Etcd.Own()) },
		gauge: prometheus.NewGaugeVec(prometheus.GaugeOpts{
			Name: "hactl_master_missing_seconds", Help: "How long another master has been unreachable.",
		}, []string{"master"}),
	}
	env.Registerer.MustRegister(m.gauge)
	return m
}

// isOn reports whether the machine at the URL answers. Refusing the connection is an answer: the
// machine is on, and somebody may have stopped its units.
func isOn(ctx context.Context, at string) bool {
	u, err := url.Parse(at)
	if err != nil {
		return false
	}
	conn, err := (&net.Dialer{Timeout: connectTimeout}).DialContext(ctx, "tcp", u.Host)
	if err != nil {
		return errors.Is(err, syscall.ECONNREFUSED)
	}
	_ = conn.Close()
	return true
}

// Run checks until ctx ends.
func (m *Missing) Run(ctx context.Context) error {
	for now := range sleep.Ticks(ctx, inject.Timer(missingEvery)) {
		m.check(ctx, now)
	}
	return nil
}

// check counts the time since the last check.
func (m *Missing) check(ctx context.Context, now time.Time) {
	gone := map[string]bool{}
	for _, o := range m.others {
		gone[o.Name] = !m.agentAlive(o.Name) && !m.isOn(ctx, o.EtcdClientURL())
	}
	// Asked afterwards: a member that follows a leader now was not cut off before.
	knows := m.follow(ctx)
	m.mu.Lock()
	defer m.mu.Unlock()
	since := min(max(now.Sub(m.lastCheck), 0), m.maxGap)
	if m.lastCheck.IsZero() {
		since = 0
	}
	m.lastCheck = now
	for _, o := range m.others {
		switch {
		case !gone[o.Name]:
			delete(m.gone, o.Name)
			m.gauge.DeleteLabelValues(o.Name)
		case gone[o.Name] && knows:
			m.gone[o.Name] += since
			m.gauge.WithLabelValues(o.Name).Set(m.gone[o.Name].Seconds())
		}
	}
}

// Answer returns the answer to GET /v1/missing.
func (m *Missing) Answer(context.Context) (api.Missing, error) {
	a := api.Missing{Config: m.configHash(), For: map[string]status.Seconds{}}
	m.mu.Lock()
	defer m.mu.Unlock()
	for name, d := range m.gone {
		a.For[name] = status.In(d)
	}
	return a, nil
}

// ToReplace returns the masters that have been lost for half of the time after which a spare
// replaces them, except those that have been replaced.
func (m *Missing) ToReplace(ctx context.Context) []string {
	after := inject.Timer(m.Cluster.Etcd.ReplaceAfter)
	if after == 0 || !m.Cluster.HasSpares() {
		return nil
	}
	lost := m.longerThan(after / 2)
	if len(lost) == 0 {
		return nil
	}
	list, err := m.Etcd.Cluster.MemberList(ctx)
	if err != nil {
		return nil
	}
	return slices.DeleteFunc(lost, func(name string) bool {
		return len(list.Members) >= m.Cluster.Seats() &&
			!slices.ContainsFunc(list.Members, func(o *etcdserverpb.Member) bool { return o.GetName() == name })
	})
}

// longerThan returns the masters that have been lost for at least d.
func (m *Missing) longerThan(d time.Duration) []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	var names []string
	for name, gone := range m.gone {
		if gone >= d {
			names = append(names, name)
		}
	}
	return names
}
