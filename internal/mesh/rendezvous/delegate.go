package rendezvous

import (
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/hactl/hactl/internal/mesh"
)

// delegate receives memberlist's callbacks, which must not block. memberlist holds its own locks
// during NotifyJoin and NotifyLeave.
type delegate struct{ *Node }

// NodeMeta returns nothing: a card is too large for it.
func (n delegate) NodeMeta(int) []byte { return nil }

// GetBroadcasts adds nothing to memberlist's own messages.
func (n delegate) GetBroadcasts(int, int) [][]byte { return nil }

// LocalState adds our card to a full exchange of state.
func (n delegate) LocalState(bool) []byte {
	text, err := n.cardMessage()
	if err != nil {
		n.cfg.Logger.Error("this machine's card cannot be sent", "master", n.cfg.Name, "err", err)
		return nil
	}
	return text
}

// MergeRemoteState receives the other machine's card.
func (n delegate) MergeRemoteState(text []byte, _ bool) { n.receive(text) }

// NotifyMsg receives a message, by UDP or TCP.
func (n delegate) NotifyMsg(text []byte) { n.receive(text) }

// NotifyJoin records a new node.
func (n delegate) NotifyJoin(node *memberlist.Node) { n.setAlive(node, true) }

// NotifyUpdate is never called, since there is no metadata.
func (n delegate) NotifyUpdate(*memberlist.Node) {}

// NotifyLeave records a node that left or died.
func (n delegate) NotifyLeave(node *memberlist.Node) { n.setAlive(node, false) }

func (n *Node) setAlive(node *memberlist.Node, alive bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if !n.peerTable.setAlive(node.Name, mesh.Address(node), alive, time.Now()) {
		return
	}
	n.cfg.Logger.Debug("rendezvous: a node joined or left", "master", n.cfg.Name, "peer", node.Name, "address", mesh.Address(node), "alive", alive)
	n.review()
	n.publish()
	if alive {
		n.Refresh()
	}
}

// receive decodes a message and handles it.
func (n *Node) receive(text []byte) {
	if len(text) == 0 {
		return // from another version, which has no card
	}
	m, err := decode(text)
	if err != nil {
		n.metrics.dropped.Inc()
		n.cfg.Logger.Debug("rendezvous: a message cannot be read", "master", n.cfg.Name, "err", err)
		return
	}
	switch m.Kind {
	case sayCard:
		n.mu.Lock()
		if n.peerTable.setCard(m.From, *m.Card, m.Seq, time.Now()) {
			n.publish()
		}
		n.mu.Unlock()
	case askConfig, askSecrets:
		select {
		case n.questions <- m:
		default: // the sender will ask again
			n.metrics.dropped.Inc()
		}
	case answer:
		n.mu.Lock()
		p := n.pending[m.ID]
		n.mu.Unlock()
		if p.node == m.From {
			select {
			case p.answers <- m:
			default: // a second answer to the same question
			}
		}
	}
}
