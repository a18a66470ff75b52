package peers

import (
	"context"
	"slices"
	"time"

	"github.com/hactl/hactl/internal/agent/part"
	"github.com/hactl/hactl/internal/agent/supervise"
	"github.com/hactl/hactl/internal/base/health"
	"github.com/hactl/hactl/internal/base/version"
	"github.com/hactl/hactl/internal/mesh/gossip"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/internal/status"
)

// readyEvery is the pause between two updates of what this master gossips about itself. Nobody
// needs that quickly.
const readyEvery = 5 * time.Second

// Gossip is this master's gossip node, and what the agent tells it and learns from it.
type Gossip struct {
	*gossip.Node
	env       part.Env
	announced gossip.Meta
}

// NewGossip creates the node without starting it. During a rotation, ring has several active keys.
func NewGossip(env part.Env, ring pki.Keyring) (*Gossip, error) {
	c, g := env.Cluster, &Gossip{env: env}
	g.announced = g.meta()
	node := gossip.Config{
		Name: env.Self.Name, Cluster: c.Name, Bind: c.GossipAddress(env.Self), Key: ring.Active[0], Accepted: ring.Active[1:], Meta: g.announced,
		Logger: env.Logger, Registerer: env.Registerer,
	}
	for _, m := range c.Masters {
		node.Peers = append(node.Peers, gossip.Seed{Name: m.Name, Address: c.GossipAddress(m)})
	}
	var err error
	g.Node, err = gossip.New(node)
	return g, err
}

// meta is what this master tells the others until an Announcer knows more.
func (g *Gossip) meta() gossip.Meta {
	c, self := g.env.Cluster, g.env.Self
	return gossip.Meta{Version: version.Release, APIServer: c.APIServerAddress(self), Balancer: c.BalancerAddress(self), Agent: c.AgentAddress(self)}
}

// Announcer gossips whether this master's API server is ready, and how fast its disk is.
type Announcer struct {
	Gossip         *Gossip
	APIServerReady health.Check
	SyncTime       func() time.Duration // of etcd's disk; 0: unknown
}

// Run announces each change until ctx ends.
func (a Announcer) Run(ctx context.Context) error {
	g := a.Gossip
	return supervise.Every(ctx, readyEvery, func(ctx context.Context) error {
		now := g.meta()
		now.Ready, now.Sync = a.APIServerReady(ctx) == nil, int(a.SyncTime().Milliseconds())
		if now == g.announced {
			return nil
		}
		g.announced = now
		return g.SetMeta(now)
	}, func(why string) { g.env.Logger.Warn("the API server's new state could not be gossiped", "err", why) })
}

// WarnBalancer makes this master's balancer probe a backend immediately if gossip suspects its
// master, until ctx ends. Only the balancer's own probe decides.
func (g *Gossip) WarnBalancer(ctx context.Context) error {
	suspected := map[string]bool{}
	for {
		peers, changed := g.Peers()
		for _, p := range peers {
			now := p.State == gossip.Suspect || p.State == gossip.Dead || p.State == gossip.Left
			if now && !suspected[p.Name] {
				g.suspect(ctx, p.Name)
			}
			suspected[p.Name] = now
		}
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		}
	}
}

func (g *Gossip) suspect(ctx context.Context, name string) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	if err := g.env.Balancer.Suspect(ctx, name); err != nil {
		g.env.Logger.Debug("the balancer did not get the hint about a backend", "backend", name, "err", err)
	}
}

// Report returns the other masters' states.
func (g *Gossip) Report(context.Context) ([]status.Peer, error) {
	seen, _ := g.Peers()
	var peers []status.Peer
	for _, p := range seen {
		if !p.Self {
			peers = append(peers, status.Peer{Name: p.Name, Address: p.Address, State: string(p.State)})
		}
	}
	return peers, nil
}

// Alive reports whether gossip has not declared the named master dead or left.
func (g *Gossip) Alive(name string) bool {
	peers, _ := g.Peers()
	return slices.ContainsFunc(peers, func(p gossip.Peer) bool { return p.Name == name && p.State.Present() })
}
