package rendezvous

import (
	"errors"
	"fmt"
	"log/slog"
	"net/netip"

	"github.com/hashicorp/memberlist"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/hactl/hactl/internal/mesh"
)

// Config says which machine this is, and which others it looks for. All fields are required,
// except Seeds, Settled, Logger and Registerer.
type Config struct {
	Name    string   // the master's name
	Cluster string   // the cluster's name; clusters with different names never mix
	Bind    string   // IP:PORT to listen on, UDP and TCP, where the others can reach it
	Key     []byte   // from Key or RestoreKey
	Seeds   []string // IP:PORT of the others' rendezvous; this machine's own may be among them

	// Settled is for an agent that waits for new machines, perhaps for years: it exchanges cards
	// and checks whether the others are alive less often. New machines do both themselves. Only an
	// agent logs the gossip library's warnings and errors as such, and what Conflicts and Unmet return.
	Settled bool

	// Card returns what this machine says about itself. It is called for every message, from
	// several goroutines, and must return quickly, without network access.
	Card func() Card
	// Config returns the configuration as config.Marshal writes it. It answers ConfigOf, and says
	// who may get the secrets.
	Config func() ([]byte, error)
	// Secrets returns the answer to SecretsOf; nil: this machine has none.
	Secrets func() (Secrets, error)

	Logger     *slog.Logger          // nil: nothing is logged
	Registerer prometheus.Registerer // nil: no metrics. A second Node with the same one continues the first one's.

	// wrap lets tests interrupt the network.
	wrap func(memberlist.NodeAwareTransport) memberlist.Transport
}

func (c Config) validate() error {
	var errs []error
	bad := func(format string, args ...any) { errs = append(errs, fmt.Errorf("rendezvous: "+format, args...)) }
	if c.Name == "" {
		bad("Name is missing")
	}
	if err := c.mesh("-", nil).Validate(); err != nil {
		errs = append(errs, fmt.Errorf("rendezvous: %w", err))
	}
	for _, s := range c.Seeds {
		if _, err := netip.ParseAddrPort(s); err != nil {
			bad("Seeds: %q: want IP:PORT", s)
		}
	}
	if c.Card == nil || c.Config == nil || c.Secrets == nil {
		bad("Card, Config and Secrets must be given")
	}
	return errors.Join(errs...)
}

func (c Config) mesh(node string, trouble func()) mesh.Config {
	m := mesh.Config{
		Name: node, Cluster: c.Cluster, Bind: c.Bind, Key: c.Key, Peers: c.Seeds, PushPullEvery: pushPullEvery,
		Logger: c.Logger.With("master", c.Name, "mesh", "rendezvous"), OnWarning: trouble, Quiet: !c.Settled, Wrap: c.wrap,
	}
	if c.Settled {
		m.PushPullEvery, m.IntervalFactor = settledFactor*pushPullEvery, settledFactor
	}
	return m
}
