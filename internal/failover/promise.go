package failover

import (
	"cmp"
	"encoding/json"
	"hash/crc32"
	"slices"
	"time"
)

const (
	// Lease is how long a heartbeat for which enough witnesses have vouched lets a node's pods run, from its sending.
	Lease = 7 * time.Second
	// Reset is the timeout that a fencer asks of its watchdog device.
	Reset = 4 * time.Second
	// skewPercent is by how much a node's clock or watchdog may be slower than a witness' clock.
	skewPercent = 5

	// maxPeers bounds a node's witnesses, so that the cost is linear, and maxNeed how many of them it must reach.
	maxPeers = 32
	maxNeed  = 5
)

// Witness is a master's agent or a node's fencer.
type Witness struct {
	Node    string `json:"node,omitempty"` // empty for a master
	Address string `json:"address"`        // host:port
}

// Quorum is any Need of the Witnesses.
type Quorum struct {
	Need      int       `json:"need"`
	Witnesses []Witness `json:"witnesses"`
}

// Promise is what a node publishes: if neither a quorum of Masters nor one of Peers vouches for my heartbeats, my
// exclusive pods have stopped Seconds after the last one for which they did, and stay so until I write my Node again.
//
// The masters judge a node by its own promise, so nobody must agree on who the cluster's members are.
type Promise struct {
	Seconds int    `json:"seconds"`
	Masters Quorum `json:"masters"`
	Peers   Quorum `json:"peers"`
	// Reset adds that the machine has been reset by then. Until it is, its kernel can write to what it has mounted.
	Reset bool `json:"reset,omitempty"`
}

// ParsePromise reads a PromiseAnnotation. It returns false unless that is a whole promise.
func ParsePromise(text string) (p Promise, ok bool) {
	valid := func(q Quorum) bool {
		seen := map[string]bool{}
		for _, w := range q.Witnesses {
			seen[w.Address] = true
		}
		return q.Need > 0 && q.Need <= len(seen) && len(seen) == len(q.Witnesses) && len(seen) <= maxPeers
	}
	ok = json.Unmarshal([]byte(text), &p) == nil && p.Seconds > 0 && p.Seconds <= 3600 && valid(p.Masters) && valid(p.Peers)
	return p, ok
}

// String is the value of the PromiseAnnotation.
func (p Promise) String() string {
	text, _ := json.Marshal(p) // it has only strings and numbers
	return string(text)
}

// Witnesses returns the masters and the peers.
func (p Promise) Witnesses() []Witness { return slices.Concat(p.Masters.Witnesses, p.Peers.Witnesses) }

// Wait is for how long the witnesses must not have vouched.
func (p Promise) Wait() time.Duration {
	return time.Duration(p.Seconds) * time.Second * (100 + skewPercent) / 100
}

// Kept reports whether the node's exclusive pods had stopped when the witnesses were asked. quiet says for how long
// before that moment each had not vouched for it. The promise must have been read before they were asked.
func (p Promise) Kept(quiet map[Witness]time.Duration) bool {
	impossible := func(q Quorum) bool {
		possible := 0
		for _, w := range q.Witnesses {
			if quiet[w] < p.Wait() { // also one that has not answered
				possible++
			}
		}
		return possible < q.Need
	}
	return impossible(p.Masters) && impossible(p.Peers)
}

// Ring has the nodes of one Pool that run a fencer, in an order that has nothing to do with their racks.
type Ring []Witness

// NewRing sorts nodes.
func NewRing(nodes []Witness) Ring {
	slices.SortFunc(nodes, func(a, b Witness) int { return byHash(a, b.Node) })
	return nodes
}

func byHash(a Witness, name string) int {
	return cmp.Or(cmp.Compare(crc32.ChecksumIEEE([]byte(a.Node)), crc32.ChecksumIEEE([]byte(name))), cmp.Compare(a.Node, name))
}

// Terms returns the witnesses that a node should name in its promise. It needs half of the masters, which every
// majority overlaps, or so many of the nodes that follow it in the ring that with itself they are more than Limit.
func (r Ring) Terms(node string, masters []Witness) Promise {
	var peers []Witness
	at, _ := slices.BinarySearchFunc(r, node, byHash)
	for i := 0; i < len(r) && len(peers) < maxPeers; i++ {
		if w := r[(at+i)%len(r)]; w.Node != node {
			peers = append(peers, w)
		}
	}
	return Promise{Masters: Quorum{(len(masters) + 1) / 2, masters}, Peers: Quorum{min(Limit(len(peers)+1), maxNeed), peers}}
}

// Ledger is a witness' memory. Times are those of its own monotonic clock, which begins at 0 when it starts: it may
// have vouched for anybody before that.
type Ledger map[string]time.Duration

// Vouch records a heartbeat, before it is answered.
func (l Ledger) Vouch(node string, now time.Duration) { l[node] = now }

// Quiet returns for how long the witness has not vouched for a node.
func (l Ledger) Quiet(node string, now time.Duration) time.Duration { return now - l[node] }
