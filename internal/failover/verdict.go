package failover

import (
	"slices"
	"time"

	"github.com/hactl/hactl/internal/base/majority"
	"github.com/hactl/hactl/internal/config"
)

const (
	// EvictAfter is the least silence after which pods are replaced. A break of 5 s stays well below it.
	EvictAfter = 8 * time.Second
	// renewalDue is when a kubelet that reaches the API has renewed its Lease: it does so every 10 to 10.4 s.
	renewalDue = 11 * time.Second
	// trustFor is how long a renewal proves that a node is alive, although the masters do not hear it.
	trustFor = 20 * time.Second
)

// Limit returns on how many nodes of a cluster the masters act at most: a third, rounded up, but never on the only one.
func Limit(nodes int) int { return max(min((nodes+2)/3, nodes-1), 0) }

// Hearing is what one master hears.
type Hearing struct {
	Silent map[string]time.Duration `json:"silent,omitempty"` // for how long, by the node's name
	Heard  []string                 `json:"heard,omitempty"`  // the marked nodes that answer
}

// Verdict is what the masters together say of a node. If too few of them answer, it is neither silent nor heard.
type Verdict struct {
	Silent bool          // a majority does not hear it
	For    time.Duration // and has not for so long
	Heard  bool          // so many hear it that no majority is left
	Held   bool          // more than Limit nodes are silent or marked
}

// Tally returns the verdicts on the nodes that are silent or marked. hearings are those of the masters that have
// answered, and nodes is the size of the cluster.
func Tally(hearings []Hearing, masters, nodes int, marked []string) map[string]Verdict {
	most := majority.Of(masters)
	silences, heard := map[string][]time.Duration{}, map[string]int{}
	for _, h := range hearings {
		for name, d := range h.Silent {
			silences[name] = append(silences[name], d)
		}
		for _, name := range h.Heard {
			heard[name]++
		}
	}
	all, affected := map[string]Verdict{}, 0
	for _, name := range marked {
		all[name] = Verdict{Heard: heard[name] > masters-most}
	}
	for name, ds := range silences {
		if slices.Sort(ds); len(ds) >= most {
			all[name] = Verdict{Silent: true, For: ds[len(ds)-most]}
		}
	}
	for _, v := range all {
		if !v.Heard {
			affected++
		}
	}
	for name, v := range all {
		v.Held = affected > Limit(nodes)
		all[name] = v
	}
	return all
}

// Kubelet is what a master has seen of a silent node's Lease in Kubernetes.
type Kubelet struct {
	renewal time.Time // by the node's clock
	seen    time.Time // when this master first saw that
	changed bool      // it had seen another before
}

// Saw records the Lease's time of renewal.
func (k *Kubelet) Saw(renewal, now time.Time) {
	if k.seen.IsZero() || !renewal.Equal(k.renewal) {
		*k = Kubelet{renewal, now, !k.seen.IsZero()}
	}
}

// Alive reports whether the kubelet still reaches the API.
func (k Kubelet) Alive(now time.Time) bool { return k.changed && now.Sub(k.seen) < trustFor }

// overdue reports whether it has missed a renewal. A wrong clock can only make that known sooner.
func (k Kubelet) overdue(now time.Time) bool {
	return !k.seen.IsZero() && max(now.Sub(k.seen), now.Sub(k.renewal)) > renewalDue
}

// Case is all that decides about one node.
type Case struct {
	Verdict
	Stage    config.FailoverLevel
	Cordoned bool // somebody works on the machine
	Kubelet  Kubelet
}

// Target returns the stage that the node should have in a cluster with that level. config.FailoverFence also needs
// a proof.
func (c Case) Target(level config.FailoverLevel, now time.Time) config.FailoverLevel {
	switch {
	case c.Heard || c.Kubelet.Alive(now):
		return config.FailoverOff
	case !c.Silent || c.Held:
		return c.Stage
	case c.Cordoned || c.For < EvictAfter || !c.Kubelet.overdue(now):
		level = min(level, config.FailoverTraffic)
	}
	return max(c.Stage, level)
}
