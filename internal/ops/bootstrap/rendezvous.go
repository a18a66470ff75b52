package bootstrap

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

// cardState is the changing part of this machine's card. Several goroutines read it.
type cardState struct {
	mu sync.Mutex
	p  rendezvous.Phase
	ca string // fingerprint of its CAs
}

func (c *cardState) phase() rendezvous.Phase {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.p
}

func (c *cardState) setPhase(p rendezvous.Phase) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.p = p
}

func (c *cardState) fingerprint() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.ca
}

func (c *cardState) setFingerprint(ca string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.ca = ca
}

// openRendezvous joins the rendezvous, where the next steps wait for the other machines. A
// machine that is already a member or a spare, or rejoins, needs nothing there, and its agent may
// be using the port.
func (r *run) openRendezvous(ctx context.Context) (string, error) {
	if r.card.phase() == rendezvous.Member || r.standsBy() || r.cfg.Rejoin {
		return "", nil
	}
	key, secrets, err := r.rendezvousKey()
	if err != nil {
		return "", err
	}
	machine, err := rendezvous.MachineID(r.cfg.Layout)
	if err != nil {
		return "", err
	}
	without := slices.Clone(r.cfg.Without)
	slices.Sort(without)
	card := rendezvous.Card{
		Name: r.self.Name, Address: r.self.Address, Machine: machine, Release: version.Release,
		Kubernetes: r.cluster.Kubernetes.Version, Config: rendezvous.HashConfig(r.text), Without: strings.Join(without, ","),
	}
	cfg := rendezvous.Config{
		Name: r.self.Name, Cluster: r.cluster.Name, Bind: r.cluster.RendezvousAddress(r.self), Key: key,
		Card: func() rendezvous.Card {
			c := card
			c.Phase, c.CA, c.Emulates = r.card.phase(), r.card.fingerprint(), config.ReadEmulation(r.cfg.Layout).Version()
			return c
		},
		Config:  func() ([]byte, error) { return r.text, nil },
		Secrets: secrets,
		Logger:  r.cfg.Logger,
	}
	if r.cfg.Restore != nil {
		card.Restores = r.cfg.Restore.Backup
	}
	for _, m := range r.cluster.Masters {
		cfg.Seeds = append(cfg.Seeds, r.cluster.RendezvousAddress(m))
	}
	return "", r.runRendezvous(ctx, cfg)
}

// rendezvousKey returns the rendezvous's key, and the function that answers other machines'
// requests for the secrets.
func (r *run) rendezvousKey() ([]byte, func() (rendezvous.Secrets, error), error) {
	if r.cfg.Restore != nil { // everybody has the secrets from the backup
		key, err := r.restoreKey()
		return key, func() (rendezvous.Secrets, error) { return nil, nil }, err
	}
	token, err := pki.ReadToken(r.cfg.Layout.Under(r.cluster.Token.File))
	if err != nil {
		return nil, nil, err
	}
	if err := pki.TokenValid(token, time.Now()); err != nil {
		return nil, nil, err
	}
	key, err := rendezvous.Key(token, r.cluster.Name)
	return key, func() (rendezvous.Secrets, error) { return r.handOut(token) }, err
}

// handOut returns the secrets for another machine, but only while the cluster is being created.
// Once it exists, its agents hand them out: they can ask etcd whether the token is still valid.
func (r *run) handOut(token string) (rendezvous.Secrets, error) {
	if err := pki.TokenValid(token, time.Now()); err != nil {
		return nil, err
	}
	seen, _ := r.rendezvous.Cards()
	if slices.ContainsFunc(seen, func(s rendezvous.Seen) bool { return s.Phase == rendezvous.Member }) {
		return nil, nil
	}
	return master.ReadSecrets(r.cfg.Layout, r.cluster)
}

// runRendezvous takes part in the rendezvous until closeRendezvous is called or ctx ends.
func (r *run) runRendezvous(ctx context.Context, cfg rendezvous.Config) error {
	node, err := rendezvous.New(cfg)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	ended := make(chan error, 1)
	r.rendezvous, r.rendezvousEnded = node, ended
	go func() { ended <- node.Run(ctx) }()
	r.closeRendezvous = sync.OnceFunc(func() {
		cancel()
		if err := <-ended; err != nil {
			r.cfg.Logger.Warn("the rendezvous failed", "err", err)
		}
	})
	return nil
}

// enterPhase sets this machine's phase, and tells the others.
func (r *run) enterPhase(p rendezvous.Phase) {
	r.card.setPhase(p)
	if r.rendezvous != nil {
		r.rendezvous.Refresh()
	}
}
