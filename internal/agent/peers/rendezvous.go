package peers

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hactl/hactl/internal/agent/part"
	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/base/beat"
	"github.com/hactl/hactl/internal/base/latest"
	"github.com/hactl/hactl/internal/base/version"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/mesh/rendezvous"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/internal/pki/token"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/status/event"
)

// recheckEvery is the mean pause between two checks of the token file, its expiry, and the
// configuration.
const recheckEvery = 2 * time.Second

// askTimeout limits the question whether the token is valid.
const askTimeout = 3 * time.Second

const sourceRendezvous = "rendezvous"

// Rendezvous keeps this master's rendezvous open while there is a valid token, so that new
// machines always find somebody. It also updates the token file according to the spec in etcd.
type Rendezvous struct {
	part.Env
	Machine string
	Tokens  *token.Store
	Now     func() time.Time

	updated chan struct{} // has an element when a spec has come
	foreign string        // the machines with another cluster's keys that were reported last

	spec  atomic.Pointer[token.Spec]        // the last one; nil: none has come
	state atomic.Pointer[status.Rendezvous] // nil: not known yet

	mu    sync.Mutex
	stamp string // identifies the versions of the files from which last was made
	last  rendezvous.Card
}

// NewRendezvous returns this master's Rendezvous.
func NewRendezvous(env part.Env) (*Rendezvous, error) {
	machine, err := rendezvous.MachineID(env.Layout)
	if err != nil {
		return nil, err
	}
	tokens, err := token.New(env.Etcd.Cluster, env.Key, env.Cluster.Name)
	return &Rendezvous{Env: env, Machine: machine, Tokens: tokens, Now: time.Now}, err
}

// Report reports whether the rendezvous is open; nil: not known yet.
func (m *Rendezvous) Report() *status.Rendezvous { return m.state.Load() }

// Run keeps the rendezvous open whenever possible, until ctx ends.
func (m *Rendezvous) Run(ctx context.Context) error {
	var watch sync.WaitGroup
	defer watch.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel() // after a panic, too
	m.updated = make(chan struct{}, 1)
	watch.Go(func() { m.Tokens.Watch(ctx, m.receive, m.logWatchErrors()) })
	for ctx.Err() == nil {
		text, err := m.token()
		if err == nil {
			err = m.open(ctx, text)
		}
		if err != nil { // without an error the token has changed: open again immediately
			m.setClosed(err)
			m.wait(ctx)
		}
	}
	return nil
}

// receive handles a spec from etcd.
func (m *Rendezvous) receive(o token.Spec) {
	before := m.spec.Swap(&o)
	if before == nil || *before != o {
		m.Logger.Info("received the current token from etcd", "revoked", o.Revoked(), "by", o.By, "at", o.At)
	}
	latest.Wake(m.updated)
}

// logWatchErrors returns a function that logs errors of the watch, once for each change.
func (m *Rendezvous) logWatchErrors() func(error) {
	last := ""
	return func(err error) {
		if text := err.Error(); text != last {
			last = text
			m.Logger.Warn("cannot read the current token from etcd", "err", err)
		}
	}
}

// setClosed records why the rendezvous cannot be open, and logs each reason once; nil: it is
// open.
func (m *Rendezvous) setClosed(err error) {
	why := ""
	if err != nil {
		why = err.Error()
	}
	before := m.state.Swap(&status.Rendezvous{Open: why == "", Why: why})
	switch {
	case why == "", before != nil && before.Why == why:
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, pki.ErrTokenExpired), errors.Is(err, token.ErrInvalid):
		m.Logger.Info("the rendezvous is closed: no machine can join until there is a new token", "reason", err)
	default:
		m.Logger.Warn("the rendezvous is closed: no machine can join", "err", err)
	}
}

func (m *Rendezvous) wait(ctx context.Context) {
	select {
	case <-ctx.Done():
	case <-m.updated:
	case <-beat.After(recheckEvery):
	}
}

func (m *Rendezvous) file() string { return m.Layout.Under(m.Cluster.Token.File) }

// token updates the file according to the last spec, and returns the token if it is valid now.
func (m *Rendezvous) token() (string, error) {
	if order := m.spec.Load(); order != nil {
		if err := m.apply(*order); err != nil {
			return "", err
		}
	}
	text, err := pki.ReadToken(m.file())
	if err != nil {
		return "", err
	}
	return text, pki.TokenValid(text, m.Now())
}

func (m *Rendezvous) apply(o token.Spec) error {
	have, err := os.ReadFile(m.file())
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if o.Revoked() {
		if len(have) > 0 {
			if err := pki.WriteToken(m.file(), ""); err != nil {
				return fmt.Errorf("remove the revoked token: %w", err)
			}
			m.Logger.Info("the token was revoked: emptied its file", "file", m.file())
		}
		return fmt.Errorf("%w: revoked on %s", token.ErrInvalid, o.By)
	}
	if strings.TrimSpace(string(have)) == o.Token {
		return nil
	}
	if err := pki.WriteToken(m.file(), o.Token); err != nil {
		return fmt.Errorf("write the new token: %w", err)
	}
	m.Logger.Info("the token was rotated: updated its file", "file", m.file())
	return nil
}

// open runs the rendezvous with a token while that is valid. It returns the reason if it cannot.
func (m *Rendezvous) open(ctx context.Context, text string) error {
	key, err := rendezvous.Key(text, m.Cluster.Name)
	if err != nil {
		return err
	}
	node, err := rendezvous.New(m.config(ctx, key, text))
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	done := make(chan error, 1)
	go func() { done <- node.Run(ctx) }()
	card := m.card()
	for {
		select {
		case err := <-done: // too early: the port is taken
			return err
		case <-m.updated:
		case <-beat.After(recheckEvery):
		}
		now, err := m.token()
		if ctx.Err() != nil || err != nil || now != text {
			cancel()
			return errors.Join(<-done, err)
		}
		m.setClosed(nil)
		seen, _ := node.Cards()
		m.reportForeign(seen, card)
		if now := m.card(); now != card {
			card = now
			node.Refresh()
		}
	}
}

// reportForeign reports, once, machines that have this cluster's token and name but another
// cluster's keys: two clusters were created, and their masters would compete for addresses.
func (m *Rendezvous) reportForeign(seen []rendezvous.Seen, ours rendezvous.Card) {
	var names []string
	for _, s := range seen {
		sameID := s.Cluster != "" && s.Cluster == ours.Cluster
		same := s.CA == ours.CA || sameID // while a CA is being replaced, the masters of one cluster differ
		if s.Alive && s.CA != "" && ours.CA != "" && !same {
			names = append(names, s.Name+" at "+s.Address)
		}
	}
	slices.Sort(names)
	text := strings.Join(names, ", ")
	if text == m.foreign {
		return
	}
	m.foreign = text
	if text != "" {
		m.Logger.Warn("found machines of another cluster with the same name", "machines", text)
		m.Record(event.Event{Source: sourceRendezvous, Unit: "*", Action: "found-foreign", Reason: "machines with the keys of another cluster of this name: " + text,
			Detail: "hactl status there tells which cluster is to be kept; hactl reset on the other's masters"})
	}
}

func (m *Rendezvous) config(ctx context.Context, key []byte, text string) rendezvous.Config {
	c := rendezvous.Config{
		Name: m.Self.Name, Cluster: m.Cluster.Name, Bind: m.Cluster.RendezvousAddress(m.Self), Key: key, Settled: true,
		Card: m.card, Config: m.text, Secrets: func() (rendezvous.Secrets, error) { return m.secrets(ctx, text) },
		Logger: m.Logger, Registerer: m.Registerer,
	}
	for _, o := range m.Cluster.Masters {
		c.Seeds = append(c.Seeds, m.Cluster.RendezvousAddress(o))
	}
	return c
}

// text returns the configuration as it is on disk now: it changes while the agent runs when
// masters are added or removed.
func (m *Rendezvous) text() ([]byte, error) {
	c, err := config.Load(m.Layout)
	if err != nil {
		return nil, err
	}
	return config.Marshal(c)
}

// ConfigHash returns the hash of the configuration as it is on disk now.
func (m *Rendezvous) ConfigHash() string { return m.card().Config }

// card is what this master says about itself. The files from which it is made, including keys,
// are only read again when one of them has changed.
func (m *Rendezvous) card() rendezvous.Card {
	keys := m.Layout.PKI()
	stamp := atomicfile.Stamp(m.Layout.ConfigFile(), m.Layout.ConfigDropIns(), keys, filepath.Join(keys, "etcd"), filepath.Join(keys, "hactl"),
		m.Layout.Kubernetes(), etcddata.IntentFile(m.Layout.State()), config.KubernetesFile(m.Layout))
	m.mu.Lock()
	defer m.mu.Unlock()
	if stamp != m.stamp {
		m.stamp, m.last = stamp, m.readCard()
	}
	return m.last
}

func (m *Rendezvous) readCard() rendezvous.Card {
	c := rendezvous.Card{
		Name: m.Self.Name, Address: m.Self.Address, Machine: m.Machine, Release: version.Release,
		Kubernetes: m.Cluster.Kubernetes.Version, Emulates: config.ReadEmulation(m.Layout).Version(),
		Phase: rendezvous.Member, Serving: true,
	}
	if now, err := config.Load(m.Layout); err == nil {
		c.Kubernetes = now.Kubernetes.Version
	}
	if text, err := m.text(); err == nil {
		c.Config = rendezvous.HashConfig(text)
	}
	if s, err := master.ReadSecrets(m.Layout, m.Cluster); err == nil {
		c.CA = s.Fingerprint()
	}
	in, err := etcddata.ReadIntent(m.Layout.State())
	switch {
	case errors.Is(err, fs.ErrNotExist) && m.Cluster.HasSpares():
		c.Phase = rendezvous.HasSecrets // a spare is not a member
	case err != nil:
	case in.State == etcddata.Removed:
		c.Phase = rendezvous.Removed
		fallthrough
	default:
		c.Cluster = in.ClusterID
	}
	return c
}

// secrets returns the shared secrets if etcd confirms now that the token is valid: a master that
// was off or cut off during a rotation must not give them to somebody with the old token. Without
// a quorum of etcd, a new machine could not join anyway.
func (m *Rendezvous) secrets(ctx context.Context, text string) (rendezvous.Secrets, error) {
	if m.card().Phase == rendezvous.Removed {
		return nil, nil // its secrets may be another cluster's by now
	}
	if err := errors.Join(pki.TokenValid(text, m.Now()), master.MayAdmit(m.Layout)); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	if err := m.Tokens.Verify(ctx, text); err != nil {
		if errors.Is(err, token.ErrInvalid) {
			return nil, err
		}
		return nil, fmt.Errorf("only etcd knows whether the token is still valid, and it does not answer: %w", err)
	}
	return master.ReadSecrets(m.Layout, m.Cluster)
}
