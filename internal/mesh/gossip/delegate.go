package gossip

import (
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/hactl/hactl/internal/mesh"
)

// delegate has the methods that memberlist calls with its locks held: they must neither block
// nor call memberlist.
type delegate struct{ *Node }

// NodeMeta returns what this node says about itself.
func (n delegate) NodeMeta(limit int) []byte {
	n.mu.Lock()
	defer n.mu.Unlock()
	if len(n.meta) > limit {
		return nil
	}
	return n.meta
}

// NotifyMsg drops messages: none are defined.
func (n delegate) NotifyMsg([]byte) {}

// GetBroadcasts returns nothing: there are no messages but memberlist's own.
func (n delegate) GetBroadcasts(int, int) [][]byte { return nil }

// LocalState returns nothing: a full exchange carries only memberlist's own state.
func (n delegate) LocalState(bool) []byte { return nil }

// MergeRemoteState ignores what others add to a full exchange.
func (n delegate) MergeRemoteState([]byte, bool) {}

// NotifyJoin records that a node joined or came back.
func (n delegate) NotifyJoin(node *memberlist.Node) { n.record(node, Alive, true) }

// NotifyUpdate records what a node now says about itself.
func (n delegate) NotifyUpdate(node *memberlist.Node) { n.record(node, Alive, false) }

// NotifyLeave records that a node died or left.
func (n delegate) NotifyLeave(node *memberlist.Node) {
	if m, err := decodeMeta(node.Meta); err == nil && m.Leaving {
		n.record(node, Left, true)
		return
	}
	n.record(node, Dead, true)
}

func (n *Node) record(node *memberlist.Node, state State, log bool) {
	addr := mesh.Address(node)
	meta, err := decodeMeta(node.Meta)
	n.mu.Lock()
	now := time.Now()
	e := n.view.get(node.Name, now)
	if e.State != state {
		e.State, e.Since = state, now
	}
	if state == Alive {
		e.answered = now
	} else {
		e.RTT = 0
	}
	e.Address, e.MetaErr = addr, ""
	if !e.Self { // this node knows its own Meta
		e.Meta = meta
	}
	if err != nil {
		e.MetaErr = err.Error()
	}
	self := e.Self
	n.publish()
	n.mu.Unlock()
	if log && !self {
		n.cfg.Logger.Info("gossip sees a peer", "master", n.cfg.Name, "peer", node.Name, "address", addr, "state", string(state))
	}
	if err != nil {
		n.cfg.Logger.Warn("what a peer says about itself cannot be read", "master", n.cfg.Name, "peer", node.Name, "err", err)
	}
}

// NotifyConflict records a second node with the same name.
func (n delegate) NotifyConflict(existing, other *memberlist.Node) {
	c := Conflict{existing.Name, mesh.Address(existing), mesh.Address(other)}
	n.metrics.conflicts.Inc()
	n.mu.Lock()
	now := time.Now()
	e := n.view.get(c.Name, now)
	first := e.Conflict != c.Other
	e.Conflict, e.conflictAt = c.Other, now
	if first {
		n.publish()
	}
	n.mu.Unlock()
	if first {
		n.cfg.Logger.Error("two machines have one name", "master", n.cfg.Name, "err", c)
	}
}

// AckPayload returns nothing: answers to probes carry no data.
func (n delegate) AckPayload() []byte { return nil }

// NotifyPingComplete records that a peer answered a probe.
func (n delegate) NotifyPingComplete(other *memberlist.Node, rtt time.Duration, _ []byte) {
	n.mu.Lock()
	defer n.mu.Unlock()
	now := time.Now()
	e := n.view.get(other.Name, now)
	e.answered, e.RTT = now, rtt
	if e.State == Suspect {
		e.State, e.Since = Alive, now
		n.publish()
	}
}
