package gossip

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/hactl/hactl/internal/base/beat"
	"github.com/hactl/hactl/internal/base/latest"
	"github.com/hactl/hactl/internal/mesh"
)

// Node is this master's part in the gossip.
type Node struct {
	cfg     Config
	metrics *metrics
	newMeta chan struct{} // has an element when meta must be sent

	mu      sync.Mutex
	meta    []byte
	view    view
	current latest.Value[[]Peer]
}

// New returns a node that takes part once Run is called. If cfg is invalid, the error names
// every fault.
func New(cfg Config) (*Node, error) {
	cfg = cfg.withDefaults()
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	n := &Node{cfg: cfg, newMeta: make(chan struct{}, 1), view: view{}}
	var err error
	if n.meta, err = cfg.Meta.encode(); err != nil {
		return nil, fmt.Errorf("gossip: Meta: %w", err)
	}
	now := time.Now()
	self := n.view.get(cfg.Name, now)
	self.Self, self.Address, self.Meta = true, cfg.Bind, cfg.Meta
	for _, s := range cfg.Peers {
		if s.Name != "" && s.Name != cfg.Name {
			n.view.get(s.Name, now).Address = s.Address
		}
	}
	n.current.Set(n.view.list())
	if n.metrics, err = newMetrics(cfg.Registerer); err != nil {
		return nil, err
	}
	return n, nil
}

// Peers returns all nodes that are configured or were seen, including this one, ordered by
// name, and a channel that is closed when the list has changed. It may be called before, during
// and after Run.
func (n *Node) Peers() (peers []Peer, changed <-chan struct{}) {
	peers, changed = n.current.Get()
	return slices.Clone(peers), changed
}

// SetMeta changes what the others are told about this node. If m is invalid or too long, it
// returns an error and changes nothing.
func (n *Node) SetMeta(m Meta) error {
	text, err := m.encode()
	if err != nil {
		return fmt.Errorf("gossip: Meta: %w", err)
	}
	n.mu.Lock()
	same := string(n.meta) == string(text)
	n.meta = text
	n.view.get(n.cfg.Name, time.Now()).Meta = m
	if !same {
		n.publish()
	}
	n.mu.Unlock()
	if !same {
		latest.Wake(n.newMeta)
	}
	return nil
}

// Run takes part until ctx ends, then tells the others that it leaves, and returns nil. It
// fails if it cannot listen on its address.
func (n *Node) Run(ctx context.Context) error {
	ml, err := n.listen()
	if err != nil {
		return fmt.Errorf("gossip on %s: %w", n.cfg.Bind, err)
	}
	n.cfg.Logger.Info("gossip listens", "master", n.cfg.Name, "address", n.cfg.Bind)
	var joins sync.WaitGroup
	n.loop(ctx, ml, &joins)
	joins.Wait() // each is bounded by mesh.StreamTimeout
	n.announceLeave(ml)
	if err := ml.Shutdown(); err != nil {
		return fmt.Errorf("gossip on %s: stop: %w", n.cfg.Bind, err)
	}
	return nil
}

// listen starts memberlist on the node's address.
func (n *Node) listen() (*memberlist.Memberlist, error) {
	d, base := delegate{n}, n.cfg.mesh()
	base.Events, base.OnWarning = d, n.metrics.troubles.Inc
	m, err := base.MemberlistConfig()
	if err != nil {
		return nil, err
	}
	m.DeadNodeReclaimTime = ReclaimAfter
	m.Delegate, m.Conflict, m.Ping = d, d, d
	return memberlist.Create(m)
}

// announceLeave tells the others that this node leaves on purpose.
func (n *Node) announceLeave(ml *memberlist.Memberlist) {
	n.mu.Lock()
	m := n.view.get(n.cfg.Name, time.Now()).Meta
	m.Leaving = true
	if text, err := m.encode(); err == nil {
		n.meta = text
	}
	n.mu.Unlock()
	err := errors.Join(ml.UpdateNode(leaveTimeout/2), ml.Leave(leaveTimeout/2))
	if err != nil {
		n.cfg.Logger.Debug("gossip: goodbye was not sent", "master", n.cfg.Name, "err", err)
	}
}

func (n *Node) loop(ctx context.Context, ml *memberlist.Memberlist, joins *sync.WaitGroup) {
	review := beat.After(mesh.ProbeEvery)
	rejoin := time.NewTimer(0)
	defer rejoin.Stop()
	done := make(chan struct{}, 1)
	for {
		select {
		case <-ctx.Done():
			return
		case <-n.newMeta:
			if err := ml.UpdateNode(time.Second); err != nil {
				n.cfg.Logger.Debug("gossip: the change of this node was not sent", "master", n.cfg.Name, "err", err)
			}
		case <-review:
			review = beat.After(mesh.ProbeEvery)
			n.mu.Lock()
			if n.view.review(time.Now()) {
				n.publish()
			}
			n.mu.Unlock()
			n.metrics.health.Set(float64(ml.GetHealthScore()))
		case <-rejoin.C:
			joins.Go(func() {
				n.rejoin(ml)
				done <- struct{}{}
			})
		case <-done:
			rejoin.Reset(mesh.Jitter(n.cfg.RejoinEvery))
		}
	}
}

// rejoin tries to reach every configured peer that is not seen, all at the same time.
func (n *Node) rejoin(ml *memberlist.Memberlist) {
	var wg sync.WaitGroup
	for _, s := range n.missing() {
		wg.Go(func() {
			if _, err := ml.Join([]string{s.Address}); err != nil {
				n.metrics.joins.WithLabelValues("failed").Inc()
				n.cfg.Logger.Debug("gossip: cannot reach a peer", "master", n.cfg.Name, "peer", s.Name, "address", s.Address, "err", err)
				return
			}
			n.metrics.joins.WithLabelValues("ok").Inc()
		})
	}
	wg.Wait()
}

func (n *Node) missing() []Seed {
	n.mu.Lock()
	defer n.mu.Unlock()
	var out []Seed
	for _, s := range n.cfg.Peers {
		if s.Name == n.cfg.Name || s.Address == n.cfg.Bind {
			continue
		}
		seen := false
		for _, e := range n.view {
			sameAddress := s.Name == "" && e.Address == s.Address
			if isSeed := e.Name == s.Name || sameAddress; isSeed && e.State.Present() {
				seen = true
			}
		}
		if !seen {
			out = append(out, s)
		}
	}
	return out
}

// publish makes the present state the one that Peers returns. n.mu must be held.
func (n *Node) publish() {
	peers := n.view.list()
	n.current.Set(peers)
	n.metrics.count(peers)
}

// Conflict is an error about two nodes with the same name.
type Conflict struct {
	Name           string
	Address, Other string // IP:PORT of the node that had the name first, and of the other
}

func (c Conflict) Error() string {
	return fmt.Sprintf("the name %s is claimed by %s and by %s", c.Name, c.Address, c.Other)
}

// Conflicts returns the name conflicts of the last minute, joined, or nil. It is meant for a
// health.Check.
func (n *Node) Conflicts() error {
	peers, _ := n.Peers()
	var errs []error
	for _, p := range peers {
		if p.Conflict != "" {
			errs = append(errs, Conflict{p.Name, p.Address, p.Conflict})
		}
	}
	return errors.Join(errs...)
}
