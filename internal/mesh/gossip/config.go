package gossip

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/hashicorp/memberlist"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/hactl/hactl/internal/base/logging"
	"github.com/hactl/hactl/internal/mesh"
)

const (
	pushPullEvery = 10 * time.Second // between two full exchanges with one peer, over TCP
	leaveTimeout  = 2 * time.Second  // for telling the others that this node leaves

	// DefaultRejoinEvery is the mean time between two attempts to reach a configured peer that
	// is not seen.
	DefaultRejoinEvery = 3 * time.Second
	// ReclaimAfter is how long a peer must have been dead before another address may take its
	// name.
	ReclaimAfter = 10 * time.Second
	// conflictShown is how long a name conflict is shown after it was last seen.
	conflictShown = time.Minute
)

// Config says who this node is and which peers it looks for. All but Peers, Accepted, Meta,
// RejoinEvery, Logger and Registerer are required.
type Config struct {
	Name    string // the master's name, unique in the cluster
	Cluster string // the cluster's name; clusters with different names never mix
	Bind    string // IP:PORT to listen on and to advertise, UDP and TCP
	Key     []byte // 16, 24 or 32 bytes, the same on all masters: the contents of pki.GossipKeyFile
	Peers   []Seed // the configured masters; this one may be among them

	Accepted [][]byte // see mesh.Config

	Meta Meta // what the others are told about this node until SetMeta is called

	RejoinEvery time.Duration // default DefaultRejoinEvery; with jitter

	Logger     *slog.Logger          // nil: no logs
	Registerer prometheus.Registerer // nil: no metrics

	// wrap lets tests cut the network.
	wrap func(memberlist.NodeAwareTransport) memberlist.Transport
}

// Seed is a peer to look for.
type Seed struct {
	Name    string // may be empty if only the address is known
	Address string // host:port
}

func (c Config) withDefaults() Config {
	c.RejoinEvery = cmp.Or(c.RejoinEvery, DefaultRejoinEvery)
	c.Logger = cmp.Or(c.Logger, logging.Discard())
	return c
}

func (c Config) validate() error {
	var errs []error
	bad := func(format string, args ...any) { errs = append(errs, fmt.Errorf("gossip: "+format, args...)) }
	if err := c.mesh().Validate(); err != nil {
		errs = append(errs, fmt.Errorf("gossip: %w", err))
	}
	for _, p := range c.Peers {
		if p.Address == "" {
			bad("Peers: %q has no address", p.Name)
		}
	}
	if _, err := c.Meta.encode(); err != nil {
		bad("Meta: %w", err)
	}
	if c.RejoinEvery < 0 {
		bad("RejoinEvery %v must not be negative", c.RejoinEvery)
	}
	return errors.Join(errs...)
}

func (c Config) mesh() mesh.Config {
	m := mesh.Config{
		Name: c.Name, Cluster: c.Cluster, Bind: c.Bind, Key: c.Key, Accepted: c.Accepted, PushPullEvery: pushPullEvery,
		Logger: c.Logger.With("master", c.Name), Wrap: c.wrap,
	}
	for _, p := range c.Peers {
		m.Peers = append(m.Peers, p.Address)
	}
	return m
}
