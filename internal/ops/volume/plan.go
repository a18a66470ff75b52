package volume

import (
	"cmp"
	"crypto/rand"
	"fmt"
	"maps"
	"path"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/internal/volumes"
)

// Step is what happens to one volume, as `volume restore -o json` prints it: a contract, see docs/reference/json.md.
type Step struct {
	Claim  string    `json:"claim"`
	From   string    `json:"from"`
	To     string    `json:"to"`
	Copied time.Time `json:"copied,omitzero"` // the copy that was restored; before that, the last one that is known
	State  string    `json:"state"`
	Why    string    `json:"why,omitempty"`   // it was skipped, or has failed
	Note   string    `json:"note,omitempty"`  // why the copies of its namespace may not fit together, or are not the latest
	Owner  string    `json:"owner,omitempty"` // the resource that has got back its status of the copy's instant

	name    string
	request volumes.Request
	asked   bool
	listing volumes.Listing
	serves  *Step // if this one only lists the copies
}

// The states of a Step.
const (
	planned  = "planned"
	restored = "restored"
	present  = "present" // its directory was there
	skipped  = "skipped"
	failed   = "failed"
	listed   = "listed" // only while a set is being chosen
)

const notInBackup = "it is not in the backup"

// Planned reports whether the step has no result yet.
func (s *Step) Planned() bool { return s.State == planned }

// String says in a sentence what is lost.
func (s *Step) String() string {
	at := fmt.Sprintf("%s (%v old)", s.Copied.Format(time.RFC3339), time.Since(s.Copied).Round(time.Second))
	switch {
	case s.State == present:
		return fmt.Sprintf("volume %s has its data on %s", s.Claim, s.To)
	case s.State == restored && s.Owner != "":
		return fmt.Sprintf("volume %s is restored on %s, from its copy of %s, and %s has its status of that time", s.Claim, s.To, at, s.Owner)
	case s.State == restored:
		return fmt.Sprintf("volume %s is restored on %s, from its copy of %s", s.Claim, s.To, at)
	case s.State == skipped && s.Why == notInBackup:
		return fmt.Sprintf("volume %s is not in the backup, and stays as it is on %s", s.Claim, s.From)
	case s.State != planned:
		return fmt.Sprintf("volume %s of %s is NOT restored: %s", s.Claim, s.From, s.Why)
	case !s.request.At.IsZero():
		return fmt.Sprintf("volume %s on %s will go back to its last copy of %s or earlier, and its pods will be deleted; "+
			"its present files stay on the node, in %s.replaced-*",
			s.Claim, s.To, s.request.At.Format(time.RFC3339), s.request.Path)
	case s.Copied.IsZero():
		return fmt.Sprintf("volume %s of %s has no known copy; if there is one, it goes to %s, and all later writes are lost", s.Claim, s.From, s.To)
	}
	return fmt.Sprintf("volume %s of %s will be restored on %s unless it is there: what was written after its copy of %s is then lost", s.Claim, s.From, s.To, at)
}

// cluster is what a restore depends on, at one moment.
type cluster struct {
	volumes  []*volumes.Volume
	reports  map[string]volumes.Report
	nodes    map[string]volumes.Node
	optedOut map[string]bool
}

func (o Options) chooses(v *volumes.Volume, s volumes.State) bool {
	switch {
	case o.Namespace != "" && o.Namespace != namespaceOf(v.Claim()):
		return false
	case o.All || v.Claim() == o.Claim || slices.Contains(o.Lost, v.Node()):
		return true
	}
	return s.Missing && len(o.Lost) == 0 && o.Claim == ""
}

func (c cluster) plan(o Options) []*Step {
	steps, targets := []*Step{}, c.targets(o)
	for _, v := range c.volumes {
		state, lost, open := c.reports[v.Node()].Volumes[v.Name], slices.Contains(o.Lost, v.Node()), v.Request()
		if !o.chooses(v, state) {
			continue
		}
		if !v.InUse() {
			retained := v.Spec.ClaimRef != nil && v.Spec.PersistentVolumeReclaimPolicy == corev1.PersistentVolumeReclaimRetain
			if v.Kept() || retained {
				steps = append(steps, unclaimed(v, lost))
			}
			continue
		}
		r := volumes.Request{ID: rand.Text(), Node: v.Node(), Path: v.Path(), At: o.At.UTC()}
		if lost { // a new name, since the target may have a directory from when the volume was there before
			r.Node, r.Path = targets[v.Node()], path.Join(o.Dir, fmt.Sprintf("%s-%x_%s_%s", v.Name, r.ID[:4], v.Spec.ClaimRef.Namespace, v.Spec.ClaimRef.Name))
		}
		if open.ID != "" && !open.List && open.Node == r.Node && open.At.Equal(r.At) { // an interrupted run has made it
			r = open
		}
		s := &Step{Claim: v.Claim(), From: v.Node(), To: r.Node, Copied: state.Copied, State: planned, name: v.Name, request: r, asked: r == open}
		switch {
		case c.optedOut[s.Claim] || v.Spec.Local == nil:
			s.State, s.Why = skipped, notInBackup
			if lost { // if the directory is missing on a node that is there, status says so
				s.Why += "; delete its claim and its pod to start empty"
			}
		case lost && c.nodes[s.From].Alive():
			s.State, s.Why = failed, "its node is alive, and has newer data"
		case s.To == "":
			s.State, s.Why = failed, "no node is alive and without taints; choose one with --to"
		case o.Claim != "" && len(c.siblings(s)) > 1:
			s.Note = othersStay(namespaceOf(s.Claim))
		}
		steps = append(steps, s)
	}
	return steps
}

// unclaimed returns the step of a volume that has outlasted its claim.
func unclaimed(v *volumes.Volume, lost bool) *Step {
	ref, again := v.Spec.ClaimRef, "--all"
	if lost {
		again = "--lost " + v.Node()
	}
	return &Step{
		Claim: v.Claim(), From: v.Node(), To: v.Node(), State: skipped, name: v.Name,
		Why: fmt.Sprintf("its claim was deleted; to get it back: hactl undelete -n %s pvc/%s, and then: hactl volume restore %s", ref.Namespace, ref.Name, again),
	}
}

// targets chooses a node for each lost one. A node's volumes stay together, since a pod may need several, and those of
// different nodes stay apart if they can, since they may be replicas.
func (c cluster) targets(o Options) map[string]string {
	free := slices.DeleteFunc(slices.Sorted(maps.Keys(c.nodes)), func(name string) bool {
		n := c.nodes[name]
		return !n.Alive() || slices.Contains(o.Lost, name) ||
			slices.ContainsFunc(n.Spec.Taints, func(t corev1.Taint) bool { return t.Effect != corev1.TaintEffectPreferNoSchedule })
	})
	load, targets := map[string]int{}, map[string]string{}
	for _, v := range c.volumes {
		load[v.Node()]++
		if to := v.Request().Node; slices.Contains(free, to) {
			targets[v.Node()] = to
		} else if slices.Contains(free, v.Node()) {
			targets[v.Annotations[volumes.MovedFrom]] = v.Node()
		}
	}
	for _, lost := range o.Lost {
		to := cmp.Or(o.To, targets[lost])
		if to == "" && len(free) > 0 {
			to = slices.MinFunc(free, func(a, b string) int { return cmp.Compare(load[a], load[b]) })
		}
		targets[lost] = to
		load[to] += load[lost]
	}
	return targets
}

// judge ends a step whose request is over.
func (c cluster) judge(s *Step, v *volumes.Volume) {
	answer, listing := c.reports[s.To].Volumes[s.name].Restored, c.reports[s.To].Listings[s.name]
	switch {
	case listing.ID == s.request.ID && listing.Error != "":
		s.State, s.Why = failed, listing.Error
	case listing.ID == s.request.ID:
		s.State, s.listing = listed, listing
	case answer.ID == s.request.ID && answer.Error != "":
		s.State, s.Why = failed, answer.Error
	case v.Request() == s.request:
	case answer.ID != s.request.ID || v.Node() != s.To:
		s.State, s.Why = failed, "it was called off, as when its node comes back; see journalctl -u hactl-volumes on "+s.To
	case answer.From.IsZero():
		s.State = present
	default:
		s.State, s.Copied = restored, answer.From
	}
}
