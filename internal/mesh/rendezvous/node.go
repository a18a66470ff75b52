package rendezvous

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/hactl/hactl/internal/base/beat"
	"github.com/hactl/hactl/internal/base/latest"
	"github.com/hactl/hactl/internal/base/logging"
	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/mesh"
)

const (
	// pushPullEvery is the pause between two full exchanges with a peer, and so the age that a
	// card can reach if a message about its change was lost.
	pushPullEvery = 2 * time.Second
	// settledFactor is how much less often a node with Settled does that.
	settledFactor = 5
	// joinEvery is the mean pause between two attempts to reach a seed.
	joinEvery = time.Second
	// leaveTimeout limits the message with which a node leaves.
	leaveTimeout = 2 * time.Second
	// answerers is the number of questions that are answered at the same time.
	answerers = 3
)

// Node is this machine's part in the rendezvous.
type Node struct {
	cfg       Config
	self      nodeName
	metrics   *metrics
	sendCard  chan struct{} // has an element when our card must be sent
	questions chan message
	seq       atomic.Uint64 // of our last card

	mu        sync.Mutex
	lib       *memberlist.Memberlist // while Run runs
	peerTable peerTable
	current   latest.Value[[]Seen]
	pending   map[string]pending // our questions, by ID
	unmet     map[string]*unmet  // seeds, by address
	refused   map[string]string  // the last reason for refusing the secrets, by the name of the master that asked
}

// New returns a node, which takes part once Run is called. It returns an error that lists every
// fault in cfg, or if cfg.Card returns an invalid card.
func New(cfg Config) (*Node, error) {
	cfg.Logger = cmp.Or(cfg.Logger, logging.Discard())
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	card := cfg.Card()
	if err := card.check(); err != nil {
		return nil, fmt.Errorf("rendezvous: this machine's card: %w", err)
	}
	if card.Name != cfg.Name {
		return nil, fmt.Errorf("rendezvous: this machine's card is %s's, want %s's", card.Name, cfg.Name)
	}
	n := &Node{
		cfg: cfg, sendCard: make(chan struct{}, 1), questions: make(chan message, 32),
		pending: map[string]pending{}, unmet: map[string]*unmet{}, refused: map[string]string{},
		self: nodeName{cfg.Name, card.Machine, newID(4)},
	}
	if _, ok := parseNodeName(n.self.String()); !ok {
		return nil, fmt.Errorf("rendezvous: Name %q or the card's machine %q cannot be used", cfg.Name, card.Machine)
	}
	n.peerTable = peerTable{
		self:   entry{node: n.self, from: cfg.Bind, alive: true},
		others: map[string]*entry{}, conflict: map[Conflict]time.Time{},
	}
	var err error
	n.metrics, err = newMetrics(cfg.Registerer)
	return n, err
}

// newID returns n random bytes in hex.
func newID(n int) string {
	b := make([]byte, n)
	_, _ = rand.Read(b) // it returns no error
	return hex.EncodeToString(b)
}

// cardMessage returns our card as a message.
func (n *Node) cardMessage() ([]byte, error) {
	seq := n.seq.Add(1) // count before reading the card: an old card must never have a new number
	card := n.cfg.Card()
	card.Clock = time.Now()
	if card.Machine != n.self.machine || card.Name != n.self.name {
		return nil, errors.New("its name or machine has changed")
	}
	if err := card.check(); err != nil {
		return nil, err
	}
	return message{Kind: sayCard, From: n.self.String(), Card: &card, Seq: seq}.encode()
}

// Run takes part until ctx ends, then leaves and returns nil. It returns an error if it cannot
// listen on its address. It can only be called once.
func (n *Node) Run(ctx context.Context) error {
	lib, err := n.join()
	if err != nil {
		return fmt.Errorf("rendezvous on %s: %w", n.cfg.Bind, err)
	}
	n.cfg.Logger.Info("the rendezvous is open", "master", n.cfg.Name, "address", n.cfg.Bind)
	var parts sync.WaitGroup
	parts.Go(func() { n.sendCards(ctx, lib) })
	parts.Go(func() { n.watchConflicts(ctx) })
	for range answerers {
		parts.Go(func() { n.answerAll(ctx, lib) })
	}
	for _, s := range n.cfg.Seeds {
		if s != n.cfg.Bind {
			parts.Go(func() { n.retrySeed(ctx, lib, s) })
		}
	}
	parts.Wait() // mesh.StreamTimeout limits each of them
	n.mu.Lock()
	n.lib = nil
	n.mu.Unlock()
	if err := lib.Leave(leaveTimeout); err != nil {
		n.cfg.Logger.Debug("rendezvous: the others were not told that this machine leaves", "master", n.cfg.Name, "err", err)
	}
	if err := lib.Shutdown(); err != nil {
		return fmt.Errorf("rendezvous on %s: stop: %w", n.cfg.Bind, err)
	}
	n.cfg.Logger.Info("the rendezvous is closed", "master", n.cfg.Name, "address", n.cfg.Bind)
	return nil
}

func (n *Node) join() (*memberlist.Memberlist, error) {
	base := n.cfg.mesh(n.self.String(), n.metrics.troubles.Inc)
	base.Events = delegate{n}
	c, err := base.MemberlistConfig()
	if err != nil {
		return nil, err
	}
	c.Delegate = delegate{n}
	lib, err := memberlist.Create(c)
	if err != nil {
		return nil, err
	}
	n.mu.Lock()
	n.lib = lib
	n.mu.Unlock()
	return lib, nil
}

// Refresh sends this machine's changed card to everybody.
func (n *Node) Refresh() {
	latest.Wake(n.sendCard)
}

// sendCards sends our card to everybody when it has changed or a node has joined.
func (n *Node) sendCards(ctx context.Context, lib *memberlist.Memberlist) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-n.sendCard:
		}
		text, err := n.cardMessage()
		if err != nil {
			n.cfg.Logger.Error("this machine's card cannot be sent", "master", n.cfg.Name, "err", err)
			continue
		}
		var sends sync.WaitGroup
		for _, m := range n.peers() {
			sends.Go(func() {
				if err := lib.SendReliable(m, text); err != nil { // the next full exchange delivers it
					n.cfg.Logger.Debug("rendezvous: the card was not sent", "master", n.cfg.Name, "peer", m.Name, "err", err)
				}
			})
		}
		sends.Wait()
	}
}

// watchConflicts looks for conflicts, and forgets old ones.
func (n *Node) watchConflicts(ctx context.Context) {
	for sleep.For(ctx, beat.Pause(mesh.ProbeEvery)) {
		n.mu.Lock()
		if n.review() {
			n.publish()
		}
		n.mu.Unlock()
	}
}

// review updates the conflicts and logs new ones. The caller holds the lock.
func (n *Node) review() (changed bool) {
	fresh, changed := n.peerTable.review(time.Now())
	for _, c := range fresh {
		if c.Transient {
			n.cfg.Logger.Log(context.Background(), n.level(slog.LevelWarn), "two machines have the same address, unless one has just replaced the other",
				"master", n.cfg.Name, "err", c)
			continue
		}
		n.cfg.Logger.Log(context.Background(), n.level(slog.LevelError), "two machines have the same name or address", "master", n.cfg.Name, "err", c)
	}
	return changed
}

// level is that of a log line about what Conflicts or Unmet also return. A command says that in its own words, and only
// if it matters: the agents that still run during a restore have another key.
func (n *Node) level(forAgent slog.Level) slog.Level {
	if n.cfg.Settled {
		return forAgent
	}
	return slog.LevelInfo
}

// publish makes the peer table available to Cards. The caller holds the lock.
func (n *Node) publish() {
	n.current.Set(n.peerTable.list())
	alive := 0
	for _, e := range n.peerTable.others {
		if e.alive {
			alive++
		}
	}
	n.metrics.alive.Set(float64(alive))
}

// Cards returns the latest card of every other machine ever seen, by name, and a channel that is
// closed when they have changed. If two machines have the same name (Conflicts), both are listed.
// It can be called before, during and after Run.
func (n *Node) Cards() (cards []Seen, changed <-chan struct{}) {
	cards, changed = n.current.Get()
	return slices.Clone(cards), changed
}

// Conflicts returns, joined, a Conflict for every two machines that had the same name or address
// within the last 15 s; nil if there are none.
func (n *Node) Conflicts() error {
	n.mu.Lock()
	defer n.mu.Unlock()
	var errs []error
	for _, c := range n.peerTable.conflicts() {
		errs = append(errs, c)
	}
	return errors.Join(errs...)
}

// Unmet is a seed that was not reached, and the reason as far as it is known.
type Unmet struct {
	Address string
	// Stranger means that a machine answers there with another token or cluster name, as far as
	// can be guessed from how the connection ends.
	Stranger bool
	// Blocked means that packets or their answers are lost: the machine is off, or a firewall is
	// in the way. If only nobody listens, the machine refuses the connection.
	Blocked bool
	Err     error
}

type unmet struct {
	err        error
	blocked    bool
	mismatches int // attempts in a row that ended as if the other side had another token
}

// mismatchTries is how many attempts in a row must end as if the other side had another token. A
// single one also ends like that if the other side is stopping.
const mismatchTries = 2

// Unmet lists the seeds that were tried but not reached.
func (n *Node) Unmet() []Unmet {
	n.mu.Lock()
	defer n.mu.Unlock()
	var out []Unmet
	for _, s := range n.cfg.Seeds {
		if u := n.unmet[s]; u != nil {
			out = append(out, Unmet{Address: s, Stranger: u.mismatches >= mismatchTries, Blocked: u.blocked, Err: u.err})
		}
	}
	return out
}

// retrySeed keeps trying to reach a seed while no node takes part from there.
func (n *Node) retrySeed(ctx context.Context, lib *memberlist.Memberlist, seed string) {
	for {
		pause := mesh.Jitter(joinEvery)
		if n.met(seed) {
			n.note(seed, nil)
			pause = beat.Pause(joinEvery)
		} else {
			_, err := lib.Join([]string{seed})
			n.note(seed, err)
		}
		if !sleep.For(ctx, pause) {
			return
		}
	}
}

func (n *Node) met(seed string) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, e := range n.peerTable.others {
		if e.alive && e.from == seed {
			return true
		}
	}
	return false
}

// note records the result of an attempt to reach a seed.
func (n *Node) note(seed string, err error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if err == nil {
		if n.unmet[seed] != nil {
			n.metrics.joins.WithLabelValues("ok").Inc()
		}
		delete(n.unmet, seed)
		return
	}
	n.metrics.joins.WithLabelValues("failed").Inc()
	u := n.unmet[seed]
	if u == nil {
		u = &unmet{}
		n.unmet[seed] = u
	}
	u.blocked = blocked(err)
	if u.err = explain(seed, err); !isKeyMismatch(err) {
		u.mismatches = 0
		return
	}
	u.mismatches++
	if u.mismatches == mismatchTries {
		n.cfg.Logger.Log(context.Background(), n.level(slog.LevelWarn), "a machine responds with another token or cluster name",
			"master", n.cfg.Name, "address", seed)
	}
}

// isKeyMismatch reports whether an attempt to join ended as if the other side had another key or label:
// connected, but then cut off or not understood. memberlist only keeps the texts of the causes.
func isKeyMismatch(err error) bool {
	text := err.Error()
	return !strings.Contains(text, "dial ") && !strings.Contains(text, "timeout") && !strings.Contains(text, "failed to resolve")
}

// blocked reports whether an attempt to join got no answer at all from the machine.
func blocked(err error) bool {
	text := err.Error()
	return strings.Contains(text, "dial ") && !strings.Contains(text, "refused")
}

func explain(seed string, err error) error {
	if isKeyMismatch(err) {
		return fmt.Errorf("the machine at %s responds with another token or cluster name", seed)
	}
	text := strings.TrimSpace(err.Error())
	if _, cause, ok := strings.CutLast(text, ": "); ok {
		text = cause // "connection refused", from a list with one element
	}
	return fmt.Errorf("%s is unreachable: %s", seed, text)
}
