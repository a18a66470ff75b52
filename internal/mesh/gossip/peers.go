package gossip

import (
	"cmp"
	"slices"
	"time"

	"github.com/hactl/hactl/internal/mesh"
)

// State is the state of a peer, as this node sees it.
type State string

// The states.
const (
	Unseen  State = "unseen"  // configured, but not seen since this node started
	Alive   State = "alive"   // it answers probes
	Suspect State = "suspect" // memberlist has it as alive, but it has not answered for some time
	Dead    State = "dead"    // it stopped answering
	Left    State = "left"    // it left on purpose
)

// Present reports whether memberlist still counts the peer as a member.
func (s State) Present() bool { return s == Alive || s == Suspect }

// Peer is a node, as this node sees it.
type Peer struct {
	Name     string        `json:"name"`
	Address  string        `json:"address,omitempty"` // IP:PORT of its gossip
	Self     bool          `json:"self,omitempty"`
	State    State         `json:"state"`
	Since    time.Time     `json:"since"` // of State
	RTT      time.Duration `json:"rttNanos,omitempty"`
	Meta     Meta          `json:"meta"`
	MetaErr  string        `json:"metaError,omitempty"` // why Meta could not be read
	Conflict string        `json:"conflict,omitempty"`  // another address that claims its name
}

// peer is a Peer with the times from which its state follows.
type peer struct {
	Peer
	answered   time.Time // when it joined or last answered a probe
	conflictAt time.Time // when Conflict was last seen
}

// suspectAfter is how long a peer may be unreachable before it is suspect: three rounds of probes,
// and the timeout of one probe.
func suspectAfter(nodes int) time.Duration {
	return 3*mesh.ProbeEvery*time.Duration(max(1, nodes-1)) + mesh.ProbeTimeout
}

// view is the state from which Peers is made. It is guarded by Node.mu.
type view map[string]*peer

func (p view) get(name string, now time.Time) *peer {
	e := p[name]
	if e == nil {
		e = &peer{Peer: Peer{Name: name, State: Unseen, Since: now}}
		p[name] = e
	}
	return e
}

// alive returns how many nodes are alive or suspect, including this one.
func (p view) alive() int {
	n := 0
	for _, e := range p {
		if e.State.Present() {
			n++
		}
	}
	return n
}

// review moves peers between Alive and Suspect as time passes and forgets old conflicts. It
// reports whether anything changed.
func (p view) review(now time.Time) bool {
	changed := false
	limit := suspectAfter(p.alive())
	for _, e := range p {
		if e.Conflict != "" && now.Sub(e.conflictAt) > conflictShown {
			e.Conflict, changed = "", true
		}
		if e.Self {
			continue
		}
		silent := now.Sub(e.answered) > limit
		switch {
		case e.State == Alive && silent:
			e.State, e.Since, changed = Suspect, now, true
		case e.State == Suspect && !silent:
			e.State, e.Since, changed = Alive, now, true
		}
	}
	return changed
}

// list returns a copy, ordered by name.
func (p view) list() []Peer {
	out := make([]Peer, 0, len(p))
	for _, e := range p {
		out = append(out, e.Peer)
	}
	slices.SortFunc(out, func(a, b Peer) int { return cmp.Compare(a.Name, b.Name) })
	return out
}
