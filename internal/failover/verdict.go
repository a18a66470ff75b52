package failover

import (
	"cmp"
	"slices"
	"time"

	"github.com/hactl/hactl/internal/base/majority"
	"github.com/hactl/hactl/internal/config"
)

const (
	// EvictAfter is the least silence after which pods are replaced. A break of 5 s stays well below it.
	EvictAfter = 8 * time.Second
	// defaultLease is the duration of a kubelet's Lease, unless that says otherwise.
	defaultLease = 40 * time.Second
)

// Limit returns on how many nodes of a cluster the masters act at most: a third, rounded up, but never on the only one.
func Limit(nodes int) int { return max(min((nodes+2)/3, nodes-1), 0) }

// Pool is a group of nodes that can take each other's work. The Limit applies to each, and fencers are witnesses
// within their own, so that a break between masters and workers stops and moves nothing.
type Pool int

// The pools.
const (
	Workers Pool = iota // with the masters that run any pod
	TaintedMasters
)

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
	Mass   bool          // or more than Limit of its Pool
	Marked bool
}

// Acts reports whether the masters act on the node's silence.
func (v Verdict) Acts() bool { return v.Silent && !v.Held }

// Tally returns the verdicts on the nodes that are silent or marked. hearings are those of the masters that have
// answered, and nodes are all of the cluster.
func Tally(hearings []Hearing, masters int, nodes map[string]Pool, marked []string) map[string]Verdict {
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
		slices.Sort(ds)
		if len(ds) >= most {
			all[name] = Verdict{Marked: all[name].Marked, Silent: true, For: ds[len(ds)-most]}
		}
	}
	size, absent := map[Pool]int{}, map[Pool]int{}
	for name, pool := range nodes {
		size[pool]++
		if v, ok := all[name]; ok && !v.Heard {
			affected++
			absent[pool]++
		}
	}
	for name, v := range all {
		v.Held, v.Mass = affected > Limit(len(nodes)), absent[nodes[name]] > Limit(size[nodes[name]])
		all[name] = v
	}
	return all
}

// Watch is what the acting master has seen of one node's absence, and of its kubelet's Lease in Kubernetes.
//
// Silence only counts while a master could act on it. After an outage, all nodes have been silent for long, and all
// Leases are old, but they return one after the other.
type Watch struct {
	began   time.Time     // since then the API has answered, and the node was silent and not held
	lease   time.Duration // its duration
	renewal time.Time     // by the node's clock, so it is only compared with the next one
	seen    time.Time     // when this master first saw that
	changed bool          // it had seen another before
}

// Saw records a verdict, and the Lease's duration and time of renewal.
func (w *Watch) Saw(v Verdict, lease time.Duration, renewal, now time.Time) {
	w.lease = cmp.Or(lease, defaultLease)
	if w.began.IsZero() || !v.Acts() || v.Mass {
		w.began = now
	}
	if w.seen.IsZero() || !renewal.Equal(w.renewal) {
		w.renewal, w.seen, w.changed = renewal, now, !w.seen.IsZero()
	}
}

// Interrupted records that the API has not answered.
func (w *Watch) Interrupted() { w.began = time.Time{} }

// Alive reports whether the kubelet still reaches the API.
func (w *Watch) Alive(now time.Time) bool { return w.changed && now.Sub(w.seen) < w.lease/2 }

// Silence returns how much of a node's silence counts. Saw must have been called.
func (w *Watch) Silence(v Verdict, now time.Time) time.Duration {
	return min(v.For, now.Sub(w.began), now.Sub(w.seen))
}

// overdue reports whether the kubelet has missed a renewal, which is due after a quarter of the Lease, and up to 4 % later.
func (w *Watch) overdue(now time.Time) bool {
	return min(now.Sub(w.began), now.Sub(w.seen)) > w.lease/4*11/10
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
	case c.Cordoned || c.Mass || c.For < EvictAfter || !c.Watch.overdue(now):
		level = min(level, config.FailoverTraffic)
	}
	return max(c.Stage, level)
}
