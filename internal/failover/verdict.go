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
	// freshWithin is the longest silence that has only just begun, even if etcd had to elect a leader first.
	freshWithin = 6 * time.Second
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
	Marked bool
}

// Acts reports whether the masters act on the node's silence.
func (v Verdict) Acts() bool { return v.Silent && !v.Held }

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
		all[name] = Verdict{Marked: true, Heard: heard[name] > masters-most}
	}
	for name, ds := range silences {
		if slices.Sort(ds); len(ds) >= most {
			all[name] = Verdict{Marked: all[name].Marked, Silent: true, For: ds[len(ds)-most]}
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

// Watch is what the acting master has seen of one node's absence, and of its kubelet's Lease in Kubernetes.
//
// Silence only counts while a master could act on it. After an outage, all nodes have been silent for long, and all
// Leases are old, but they return one after the other.
type Watch struct {
	began   time.Time // since then the API has answered, and the node was silent and not held
	fresh   bool      // its silence had only just begun then
	renewal time.Time // by the node's clock
	seen    time.Time // when this master first saw that
	changed bool      // it had seen another before
}

// Saw records a verdict, and the Lease's time of renewal.
func (w *Watch) Saw(v Verdict, renewal, now time.Time) {
	if w.began.IsZero() || !v.Acts() {
		w.began, w.fresh = now, v.Acts() && v.For < freshWithin
	}
	if w.seen.IsZero() || !renewal.Equal(w.renewal) {
		w.renewal, w.seen, w.changed = renewal, now, !w.seen.IsZero()
	}
}

// Interrupted records that the API has not answered.
func (w *Watch) Interrupted() { w.began = time.Time{} }

// Alive reports whether the kubelet still reaches the API.
func (w *Watch) Alive(now time.Time) bool { return w.changed && now.Sub(w.seen) < trustFor }

// Silence returns how much of a node's silence counts. Saw must have been called.
func (w *Watch) Silence(v Verdict, now time.Time) time.Duration {
	if w.fresh && !w.changed {
		return v.For
	}
	return min(v.For, now.Sub(w.began), now.Sub(w.seen))
}

// overdue reports whether the kubelet has missed a renewal. The node's clock, which may be wrong, is only believed
// if the node has just fallen silent, too.
func (w *Watch) overdue(now time.Time) bool {
	return min(now.Sub(w.began), now.Sub(w.seen)) > renewalDue || w.fresh && !w.changed && now.Sub(w.renewal) > renewalDue
}

// Case is all that decides about one node.
type Case struct {
	Verdict
	Stage    config.FailoverLevel
	Cordoned bool // somebody works on the machine
	Watch    Watch
}

// Target returns the stage that the node should have in a cluster with that level. config.FailoverFence also needs
// a proof.
func (c Case) Target(level config.FailoverLevel, now time.Time) config.FailoverLevel {
	switch {
	case c.Heard || c.Watch.Alive(now):
		return config.FailoverOff
	case !c.Acts():
		return c.Stage
	case c.Cordoned || c.For < EvictAfter || !c.Watch.overdue(now):
		level = min(level, config.FailoverTraffic)
	}
	return max(c.Stage, level)
}
