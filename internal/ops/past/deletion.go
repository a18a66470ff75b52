package past

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/internal/backup/chain"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/kube/stored"
)

// Found is an object at some Point, among the objects that it may need or own.
type Found struct {
	Point
	Target *Object
	State  State
	// Stale says that the deletion came at an unknown time after the Point: changes in between are lost.
	Stale bool
	// Earlier is the number of objects in the Target namespace that were deleted in the minute before it, and
	// EarlierRevision the last one with all of them.
	Earlier         int
	EarlierRevision int64
}

// surroundings selects the object that sel names, and what it may need or own. Without a namespace, that is everything.
func surroundings(sel stored.Selector, namespace string) func(stored.Key) bool {
	if sel.Matches(stored.Namespace(sel.Name)) {
		namespace = sel.Name
	}
	return func(k stored.Key) bool {
		return sel.Matches(k) || !noise(k) && k.Type() != "nodes" && (namespace == "" || k.Namespace == "" || k.Namespace == namespace)
	}
}

// At returns an object at a moment. namespace is the one that the user has named, if any.
func (a *Archive) At(ctx context.Context, sel stored.Selector, namespace string, at chain.Moment) (*Found, error) {
	found, err := a.find(ctx, sel, at, surroundings(sel, namespace))
	if err == nil && found.State.doomed(found.Target, 0) {
		err = exitcode.Errorf(exitcode.Failed, "the deletion of %s had already begun at %s", found.Target, found.Point).WithHint("%s", historyHint(sel))
	}
	return found, err
}

// snapshotReach is how long after a change a snapshot may still have it.
const snapshotReach = 15 * time.Minute

// BeforeDeletion returns an object as it was just before its last deletion began, even if it has been created anew since.
// If no source has the deletion, it returns the object's last known state. namespace is as for At.
func (a *Archive) BeforeDeletion(ctx context.Context, sel stored.Selector, namespace string) (*Found, error) {
	var present *Object
	var problems []error
	for i, s := range slices.Backward(a.sources) {
		if present != nil && s.made.After(present.created.Add(snapshotReach)) {
			continue
		}
		w := &deletionWatch{replay: replay{Archive: a}, sel: sel, targets: map[stored.Key]bool{}}
		around := surroundings(sel, namespace)
		w.see, w.want = w.notice, func(k stored.Key) bool {
			if sel.Matches(k) {
				w.targets[k] = true
			}
			return around(k)
		}
		if err := w.run(ctx, i, i); err != nil {
			return nil, err
		}
		problems = append(problems, w.problems...)
		last, err := w.state.One(sel)
		switch {
		case err != nil:
			return nil, err
		case last == nil || w.state.doomed(last, 0):
		case s.revision == running:
			present = last
		case present == nil || last.UID != present.UID:
			return &Found{Point: w.at, Target: last, State: w.state, Stale: true}, nil
		}
		if w.found != nil {
			_, err := w.found.State.One(sel)
			return w.found, err
		}
	}
	if present != nil {
		return nil, exitcode.Errorf(exitcode.Failed, "%s exists, and no backup shows that it was deleted", present).
			WithHint("--at '10m ago' brings back what it contained or owned then, and has lost since")
	}
	unknown := exitcode.Errorf(exitcode.Failed, "no backup has %s", sel).WithHint("%s", historyHint(sel))
	return nil, errors.Join(append(problems, unknown)...)
}

func historyHint(sel stored.Selector) string {
	return "check the name, and the namespace (" + plain.Word(sel.Namespace) + "): hactl backup history --since 24h"
}

// deletionWatch is a replay that keeps the state before the last deletion of an object.
type deletionWatch struct {
	replay
	sel     stored.Selector
	targets map[stored.Key]bool // what sel has matched
	recent  []Point             // the deletions of the last minute in the namespace that sel names
	found   *Found
}

func (w *deletionWatch) notice(c change) error {
	if c.from == nil || c.from.Deleting || c.to != nil && !c.to.Deleting {
		return nil // no deletion begins
	}
	w.recent = slices.DeleteFunc(w.recent, func(p Point) bool { return c.Time.Sub(p.Time) > time.Minute })
	for k := range w.targets {
		target := w.state[k]
		if target == nil || w.state.doomed(target, 0) {
			continue
		}
		if k == stored.Namespace(c.key.Namespace) && len(c.from.Owners) == 0 {
			w.recent = append(w.recent, c.Point)
		}
		if c.key == k || c.to != nil && w.state.goesWith(target, c.from, 0) {
			w.found = &Found{Point: c.Point, Target: target, State: maps.Clone(w.state), Earlier: len(w.recent)}
			if w.found.Revision--; len(w.recent) > 0 {
				w.found.EarlierRevision, w.recent = w.recent[0].Revision-1, nil
			}
		}
	}
	return nil
}

// maxDepth ends the search in owners that own each other.
const maxDepth = 8

// above returns the objects whose deletion deletes o: its namespace, its definition and its owners.
func (s State) above(o *Object) (all []*Object) {
	definition, _ := o.Definition()
	all = []*Object{s[stored.Namespace(o.Namespace)], s[definition]}
	if len(o.Owners) > 0 {
		for _, other := range s {
			if slices.ContainsFunc(o.Owners, func(r metav1.OwnerReference) bool { return r.UID == other.UID }) {
				all = append(all, other)
			}
		}
	}
	return slices.DeleteFunc(all, func(o *Object) bool { return o == nil })
}

// doomed reports whether the deletion of o has begun, also as part of a cascade.
func (s State) doomed(o *Object, depth int) bool {
	return o.Deleting || depth < maxDepth && slices.ContainsFunc(s.above(o), func(up *Object) bool { return s.doomed(up, depth+1) })
}

// goesWith reports whether deleting other deletes o.
func (s State) goesWith(o, other *Object, depth int) bool {
	return o == other || depth < maxDepth && slices.ContainsFunc(s.above(o), func(up *Object) bool { return s.goesWith(up, other, depth+1) })
}
