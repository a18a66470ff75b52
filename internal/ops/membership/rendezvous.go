package membership

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hactl/hactl/internal/base/version"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/mesh/rendezvous"
	"github.com/hactl/hactl/internal/pki"
)

// Meet is the step that joins the rendezvous, where the next steps wait for the other machines. A
// machine that is already a member or a spare needs nothing there, and its agent may be using the port.
func (c *Candidate) Meet(ctx context.Context) (string, error) {
	if c.Phase() == rendezvous.Member || c.StandsBy() {
		return "", nil
	}
	key, secrets, err := c.Terms.Key()
	if err != nil {
		return "", err
	}
	machine, err := rendezvous.MachineID(c.Layout)
	if err != nil {
		return "", err
	}
	without := slices.Sorted(slices.Values(c.Without))
	card := rendezvous.Card{
		Name: c.Self.Name, Address: c.Self.Address, Machine: machine, Release: version.Release,
		Kubernetes: c.Cluster.Kubernetes.Version, Config: rendezvous.HashConfig(c.text), Without: strings.Join(without, ","),
		Restores: c.Terms.Restores,
	}
	cfg := rendezvous.Config{
		Name: c.Self.Name, Cluster: c.Cluster.Name, Bind: c.Cluster.RendezvousAddress(c.Self), Key: key,
		Card: func() rendezvous.Card {
			now := card
			now.Phase, now.CA, now.Emulates = c.Phase(), c.fingerprint(), config.ReadEmulation(c.Layout).Version()
			return now
		},
		Config:  func() ([]byte, error) { return c.text, nil },
		Secrets: secrets,
		Logger:  c.Logger,
	}
	for _, m := range c.Cluster.Masters {
		cfg.Seeds = append(cfg.Seeds, c.Cluster.RendezvousAddress(m))
	}
	return "", c.runRendezvous(ctx, cfg)
}

// tokenKey is Terms.Key for the machines that have the join token.
func (c *Candidate) tokenKey() ([]byte, func() (rendezvous.Secrets, error), error) {
	token, err := pki.ReadToken(c.Layout.Under(c.Cluster.Token.File))
	if err != nil {
		return nil, nil, err
	}
	if err := pki.TokenValid(token, time.Now()); err != nil {
		return nil, nil, err
	}
	key, err := rendezvous.Key(token, c.Cluster.Name)
	return key, func() (rendezvous.Secrets, error) { return c.handOut(token) }, err
}

// handOut returns the secrets for another machine, but only while the cluster is being created.
// Once it exists, its agents hand them out: they can ask etcd whether the token is still valid.
func (c *Candidate) handOut(token string) (rendezvous.Secrets, error) {
	if err := pki.TokenValid(token, time.Now()); err != nil {
		return nil, err
	}
	seen, _ := c.rendezvous.Cards()
	if slices.ContainsFunc(seen, func(s rendezvous.Seen) bool { return s.Phase == rendezvous.Member }) {
		return nil, nil
	}
	return master.ReadSecrets(c.Layout, c.Cluster)
}

// runRendezvous takes part in the rendezvous until CloseRendezvous is called or ctx ends.
func (c *Candidate) runRendezvous(ctx context.Context, cfg rendezvous.Config) error {
	node, err := rendezvous.New(cfg)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	ended := make(chan error, 1)
	c.rendezvous, c.rendezvousEnded = node, ended
	go func() { ended <- node.Run(ctx) }()
	c.CloseRendezvous = sync.OnceFunc(func() {
		cancel()
		if err := <-ended; err != nil {
			c.Logger.Warn("the rendezvous failed", "err", err)
		}
	})
	return nil
}

// enterPhase sets this machine's phase, and tells the others.
func (c *Candidate) enterPhase(p rendezvous.Phase) {
	c.SetPhase(p)
	if c.rendezvous != nil {
		c.rendezvous.Refresh()
	}
}

// Rendezvous is what the steps need of a rendezvous.Node.
type Rendezvous interface {
	Refresh()
	Cards() ([]rendezvous.Seen, <-chan struct{})
	ConfigOf(context.Context, string) ([]byte, error)
	SecretsOf(context.Context, string) (rendezvous.Secrets, error)
	Conflicts() error
	Unmet() []rendezvous.Unmet
}

// companions are the other machines on which this one has met a command like its own.
func (c *Candidate) companions() (names []string) {
	if c.rendezvous == nil {
		return nil
	}
	cards, _ := c.rendezvous.Cards()
	for _, card := range cards {
		if !card.Serving && card.Name != c.Self.Name {
			names = append(names, card.Name)
		}
	}
	return names
}
