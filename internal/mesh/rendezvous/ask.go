package rendezvous

import (
	"context"
	"crypto/ecdh"
	"crypto/rand"
	"errors"
	"fmt"
	"net/netip"
	"time"

	"github.com/hashicorp/memberlist"
)

const (
	// askTimeout limits a question. It is sent again after askRetry, since the other side may not
	// have seen us yet.
	askTimeout = 10 * time.Second
	askRetry   = time.Second
)

// pending is a question of ours that waits for its answer.
type pending struct {
	node    string // who was asked
	answers chan message
}

// ConfigOf asks the machine called name for its configuration, as config.Marshal writes it. It
// waits until ctx ends, and at most 10 s. It returns ErrUnknown, ErrRefused or ErrNoAnswer,
// wrapped.
func (n *Node) ConfigOf(ctx context.Context, name string) ([]byte, error) {
	m, err := n.ask(ctx, name, message{Kind: askConfig})
	if err != nil {
		return nil, fmt.Errorf("the configuration of %s: %w", name, err)
	}
	return m.Body, nil
}

// SecretsOf asks the machine called name for the cluster's secrets, and waits as long as
// ConfigOf. It returns the same errors, and ErrNone if that machine has no secrets.
func (n *Node) SecretsOf(ctx context.Context, name string) (Secrets, error) {
	s, err := n.secretsOf(ctx, name)
	if err != nil {
		return nil, fmt.Errorf("the secrets of %s: %w", name, err)
	}
	return s, nil
}

func (n *Node) secretsOf(ctx context.Context, name string) (Secrets, error) {
	text, err := n.cfg.Config()
	if err != nil {
		return nil, err
	}
	own, err := ecdh.X25519().GenerateKey(rand.Reader)
	if err != nil {
		return nil, err
	}
	m, err := n.ask(ctx, name, message{Kind: askSecrets, Config: HashConfig(text), Public: own.PublicKey().Bytes()})
	if err != nil {
		return nil, err
	}
	return open(own, m.Public, m.Body, n.cfg.Key, m.ID)
}

// ask sends a question and waits for the answer.
func (n *Node) ask(ctx context.Context, name string, q message) (message, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, askTimeout, ErrNoAnswer)
	defer cancel()
	q.From, q.ID = n.self.String(), newID(idSize/2)
	text, err := q.encode()
	if err != nil {
		return message{}, err
	}
	n.mu.Lock()
	lib := n.lib
	node, err := n.peerTable.find(name)
	answers := make(chan message, 1)
	if err == nil {
		n.pending[q.ID] = pending{node, answers}
	}
	n.mu.Unlock()
	if err != nil {
		return message{}, err
	}
	defer func() {
		n.mu.Lock()
		delete(n.pending, q.ID)
		n.mu.Unlock()
	}()
	if lib == nil {
		return message{}, errors.New("this machine does not take part")
	}
	return n.await(ctx, lib, node, text, answers)
}

// await sends the question again and again until the answer comes.
func (n *Node) await(ctx context.Context, lib *memberlist.Memberlist, node string, text []byte, answers <-chan message) (message, error) {
	again := time.NewTicker(askRetry)
	defer again.Stop()
	for {
		to := n.peer(node)
		if to == nil {
			return message{}, fmt.Errorf("%w: it has left", ErrNoAnswer)
		}
		if err := lib.SendReliable(to, text); err != nil {
			n.cfg.Logger.Debug("rendezvous: a question was not sent", "master", n.cfg.Name, "peer", node, "err", err)
		}
		select {
		case <-ctx.Done():
			return message{}, context.Cause(ctx)
		case m := <-answers:
			return m, m.failure()
		case <-again.C:
		}
	}
}

// failure returns the error that the answer reports, or nil.
func (m message) failure() error {
	switch m.Code {
	case codeOK:
		return nil
	case codeNone:
		return ErrNone
	case codeRefused:
		return fmt.Errorf("%w: %s", ErrRefused, clean(m.Error))
	default:
		return fmt.Errorf("it failed: %s", clean(m.Error))
	}
}

// clean replaces characters from another machine that could disturb a terminal.
func clean(s string) string {
	out := []rune(s)
	for i, r := range out {
		if r != '\n' && !printable(string(r)) {
			out[i] = '?'
		}
	}
	return string(out)
}

// peer returns a node that takes part, or nil. It returns a copy: memberlist's Members are
// pointers to data that it changes.
func (n *Node) peer(node string) *memberlist.Node {
	n.mu.Lock()
	defer n.mu.Unlock()
	e := n.peerTable.others[node]
	if e == nil || !e.alive {
		return nil
	}
	return e.library()
}

// peers returns all other nodes that take part.
func (n *Node) peers() []*memberlist.Node {
	n.mu.Lock()
	defer n.mu.Unlock()
	var out []*memberlist.Node
	for _, e := range n.peerTable.others {
		if m := e.library(); e.alive && m != nil {
			out = append(out, m)
		}
	}
	return out
}

// library returns the entry as memberlist needs it to send a message.
func (e *entry) library() *memberlist.Node {
	from, err := netip.ParseAddrPort(e.from)
	if err != nil {
		return nil
	}
	return &memberlist.Node{Name: e.node.String(), Addr: from.Addr().AsSlice(), Port: from.Port()}
}
