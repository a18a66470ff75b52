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
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/hactl/hactl/internal/api"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/mesh/gossip"
	"github.com/hactl/hactl/internal/status"
)

const (
	// missingEvery is the pause between two checks for lost masters.
	missingEvery = 30 * time.Second
	// connectTimeout is how long a machine may take to accept or refuse a connection.
	connectTimeout = 3 * time.Second
)

// missing measures how long other masters have been lost: neither their agents nor anything else
// on them answers. Only time counts in which this master checked and its own member followed a
// leader: a master that is off or cut off itself cannot tell. So a new agent starts at zero, and
// no other machine's clock matters.
type missing struct {
	others []config.Master
	config func() string                              // see api.Missing
	follow func(ctx context.Context) bool             // reports whether this master's member follows a leader
	agent  func(name string) bool                     // reports whether a master's agent is alive
	isOn   func(ctx context.Context, url string) bool // reports whether the machine answers at all
	gauge  *prometheus.GaugeVec

	maxGap time.Duration // the maximum that counts between two checks: this machine may have slept

	mu        sync.Mutex
	gone      map[string]time.Duration
	lastCheck time.Time
}

func (a *Agent) newMissing() *missing {
	own := a.etcd.members[a.index()]
	m := &missing{
		gone: map[string]time.Duration{}, maxGap: 2 * missingEvery, config: func() string { return a.rendezvous.card().Config },
		follow: func(ctx context.Context) bool { return follows(ctx, own) },
		agent:  a.isThere, isOn: isOn,
		gauge: prometheus.NewGaugeVec(prometheus.GaugeOpts{
			Name: "hactl_master_missing_seconds", Help: "For how long nothing on another master has answered.",
		}, []string{"master"}),
	}
	for _, o := range a.cfg.Cluster.Masters {
		if o.Name != a.self.Name {
			m.others = append(m.others, o)
		}
	}
	a.registry.MustRegister(m.gauge)
	return m
}

func follows(ctx context.Context, member *clientv3.Client) bool {
	ctx, cancel := context.WithTimeout(ctx, markTimeout)
	defer cancel()
	st, err := statusOf(ctx, member)
	return err == nil && st.Leader != 0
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

// isThere reports whether another master's agent answers this one, or any master by gossip.
func (a *Agent) isThere(name string) bool {
	peers, _ := a.gossip.Peers()
	return a.clocks.answers(name) || slices.ContainsFunc(peers, func(p gossip.Peer) bool {
		return p.Name == name && (p.State == gossip.Alive || p.State == gossip.Suspect)
	})
}

// Run checks until ctx ends.
func (m *missing) Run(ctx context.Context) error {
	tick := time.NewTicker(missingEvery)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case now := <-tick.C:
			m.check(ctx, now)
		}
	}
}

// check counts the time since the last check.
func (m *missing) check(ctx context.Context, now time.Time) {
	gone := map[string]bool{}
	for _, o := range m.others {
		gone[o.Name] = !m.agent(o.Name) && !m.isOn(ctx, o.EtcdClientURL())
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

// answer returns the answer to GET /v1/missing.
func (m *missing) answer(context.Context) (api.Missing, error) {
	a := api.Missing{Config: m.config(), For: map[string]status.Seconds{}}
	m.mu.Lock()
	defer m.mu.Unlock()
	for name, d := range m.gone {
		a.For[name] = status.In(d)
	}
	return a, nil
}

// toReplace returns the masters that have been lost for half of the time after which a spare
// replaces them, except those that have been replaced.
func (a *Agent) toReplace(ctx context.Context) []string {
	after := a.cfg.Cluster.Etcd.ReplaceAfter
	if after == 0 || !a.cfg.Cluster.HasSpares() {
		return nil
	}
	lost := a.missing.longerThan(after / 2)
	if len(lost) == 0 {
		return nil
	}
	list, err := a.etcd.cluster.MemberList(ctx)
	if err != nil {
		return nil
	}
	return slices.DeleteFunc(lost, func(name string) bool {
		return len(list.Members) >= a.cfg.Cluster.Seats() &&
			!slices.ContainsFunc(list.Members, func(m *etcdserverpb.Member) bool { return m.GetName() == name })
	})
}

// longerThan returns the masters that have been lost for at least d.
func (m *missing) longerThan(d time.Duration) []string {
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
