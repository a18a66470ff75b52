package past

import (
	"cmp"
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
	// Stale says that no source has the changes between the Point and the deletion, or the moment that was asked for.
	Stale bool
	// Doubt says why a source could not be read that may have something newer; nil: all were read.
	Doubt error
	// Fleeting says that no full backup is as new as the Point, which etcd forgets within minutes.
	Fleeting bool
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
		inReach := namespace == "" || k.Namespace == "" || k.Namespace == namespace
		related := inReach && !noise(k) && k.Type() != "nodes"
		return sel.Matches(k) || related
	}
}

// At returns an object at a moment. namespace is the one that the user has named, if any.
func (a *Archive) At(ctx context.Context, sel stored.Selector, namespace string, at chain.Moment) (*Found, error) {
	sel = a.resolving(sel)
	found, err := a.find(ctx, sel, &replay{Archive: a, want: surroundings(sel, namespace), until: at, undoing: true})
	if err == nil && found.State.terminating(found.Target, 0) {
		err = exitcode.Errorf(exitcode.Failed, "the deletion of %s had already begun at %s", found.Target, found.Point).WithHint("%s", historyHint(sel))
	}
	return found, err
}

// snapshotReach is how long after a change a snapshot may still have it.
const snapshotReach = 15 * time.Minute

// maxMisses is the number of sources without a name after which BeforeDeletion suspects that it is mistyped.
const maxMisses = 3

// BeforeDeletion returns an object as it was just before its last deletion began, even if it has been created anew since.
// If no source has the deletion, it returns the object's last known state. namespace is as for At.
func (a *Archive) BeforeDeletion(ctx context.Context, sel stored.Selector, namespace string) (*Found, error) {
	var present *Object
	var problems []error
	sel = a.resolving(sel)
	misses, searched := 0, "no backup"
	for i, s := range slices.Backward(a.sources) {
		if present != nil && s.made.After(present.created.Add(snapshotReach)) {
			continue
		}
		if misses == maxMisses && i > 1 && !a.cfg.AllBackups {
			worth, err := a.sample(ctx, i, sel)
			if err != nil {
				return nil, err
			}
			if !worth {
				a.say("of the %d older backups, only a sample was read; --all-backups reads them all", i+1)
				searched = "no backup that was read"
				break
			}
		}
		w, err := a.watch(ctx, i, sel, namespace)
		if err != nil {
			return nil, err
		}
		if len(w.targets) == 0 || misses == maxMisses { // one sample is enough
			misses++
		}
		last, err := w.state.One(sel)
		switch {
		case err != nil:
			return nil, err
		case last == nil || w.state.terminating(last, 0):
		case s.revision == running:
			present = last
		case present == nil || last.UID != present.UID:
			w.found = &Found{Point: w.at, Target: last, State: w.state, Stale: true}
		}
		if w.found == nil || w.found.Stale {
			problems = append(problems, w.problems...)
		}
		if w.found != nil {
			_, err := w.found.State.One(sel)
			return a.judge(w.found, problems), err
		}
		if w.elsewhere != "" && len(w.targets) == 0 {
			a.say("%s has no %s in namespace %s, but one in namespace %s, which -n %[4]s selects", s.name, sel, sel.Namespace, w.elsewhere)
		}
	}
	if present != nil && problems == nil {
		return nil, exitcode.Errorf(exitcode.Failed, "%s exists, and %s shows that it was deleted", present, searched).
			WithHint("for objects that were deleted from it: hactl backup history, then --at with the revision before the first deletion")
	}
	unknown := exitcode.Errorf(exitcode.Failed, "%s has %s before a deletion", searched, sel).WithHint("%s", historyHint(sel))
	return nil, errors.Join(append(problems, a.unlisted, cmp.Or[error](checkType(sel), unknown))...)
}

// sample reports whether the sources up to last may have the object. It reads full backups at doubling distances, and
// the oldest, without their chains. So it finds an object that had existed for about as long as it has been gone.
func (a *Archive) sample(ctx context.Context, last int, sel stored.Selector) (worth bool, err error) {
	for i, step := last+1, 2; i > 0 && !worth && err == nil; step *= 2 {
		i = max(i-step, 0)
		r := &replay{Archive: a, want: func(k stored.Key) bool {
			worth = worth || sel.Matches(k)
			return false
		}}
		err = r.read(ctx, a.sources[i], a.sources[i].revision)
		worth = worth || r.problems != nil
	}
	return worth, err
}

// watch reads one source alone. The values of those before are dropped.
func (a *Archive) watch(ctx context.Context, source int, sel stored.Selector, namespace string) (*deletionWatch, error) {
	values, err := newScratch(a.cfg.Scratch)
	if err != nil {
		return nil, err
	}
	a.values.close()
	a.values = values
	w := &deletionWatch{replay: replay{Archive: a, undoing: true}, targets: map[stored.Key]bool{}}
	around, anywhere := surroundings(sel, namespace), stored.Selector{Type: sel.Type, Name: sel.Name, Types: sel.Types}
	w.see, w.want = w.notice, func(k stored.Key) bool {
		if sel.Matches(k) {
			w.targets[k] = true
		} else if anywhere.Matches(k) {
			w.elsewhere = k.Namespace
		}
		return around(k)
	}
	return w, w.run(ctx, source, source)
}

// judge adds to f how far it can be relied on. problems are those of sources that may have something newer.
func (a *Archive) judge(f *Found, problems []error) *Found {
	f.Doubt = errors.Join(problems...)
	if f.Stale {
		f.Doubt = errors.Join(f.Doubt, a.unlisted)
	}
	f.Fleeting = f.Source == liveName && !slices.ContainsFunc(a.sources, func(s source) bool { return s.revision != running && s.revision > f.Revision })
	return f
}

func historyHint(sel stored.Selector) string {
	return "check the name, and the namespace (" + plain.Word(sel.Namespace) + "): hactl backup history --since 24h"
}

// deletionWatch is a replay that keeps the state before the last deletion of an object.
type deletionWatch struct {
	replay
	targets   map[stored.Key]bool // the keys that the object's name has matched
	elsewhere string              // another namespace that has such an object
	recent    []Point             // the deletions of the last minute in the object, if it is a namespace
	found     *Found
}

func (w *deletionWatch) notice(c change) error {
	staysAlive := c.to != nil && !c.to.Deleting
	if c.from == nil || c.from.Deleting || staysAlive {
		return nil // no deletion begins
	}
	w.recent = slices.DeleteFunc(w.recent, func(p Point) bool { return c.Time.Sub(p.Time) > time.Minute })
	for k := range w.targets {
		target := w.state[k]
		if target == nil || w.state.terminating(target, 0) {
			continue
		}
		if k == stored.Namespace(c.key.Namespace) && len(c.from.Owners) == 0 {
			w.recent = append(w.recent, c.Point)
		}
		cascades := c.to != nil && w.state.deletedWith(target, c.from, 0)
		if c.key == k || cascades {
			w.held = maps.Clone(w.state)
			w.found = &Found{Point: c.Point, Target: target, State: w.held, Earlier: len(w.recent)}
			w.found.Revision--
			if len(w.recent) > 0 {
				w.found.EarlierRevision, w.recent = w.recent[0].Revision-1, nil
			}
		}
	}
	return nil
}

// maxDepth ends the search in owners that own each other.
const maxDepth = 8

// Containers returns the namespace and the definition of o, as far as it has them.
func (s State) Containers(o *Object) []*Object {
	definition, _ := o.Definition()
	return slices.DeleteFunc([]*Object{s[stored.Namespace(o.Namespace)], s[definition]}, func(o *Object) bool { return o == nil })
}

// above returns the objects whose deletion deletes o: its namespace, its definition and its owners.
func (s State) above(o *Object) []*Object {
	all := s.Containers(o)
	if len(o.Owners) > 0 {
		for _, other := range s {
			if slices.ContainsFunc(o.Owners, func(r metav1.OwnerReference) bool { return r.UID == other.UID }) {
				all = append(all, other)
			}
		}
	}
	return all
}

// terminating reports whether the deletion of o has begun, also as part of a cascade.
func (s State) terminating(o *Object, depth int) bool {
	if o.Deleting {
		return true
	}
	return depth < maxDepth && slices.ContainsFunc(s.above(o), func(up *Object) bool { return s.terminating(up, depth+1) })
}

// deletedWith reports whether deleting other deletes o.
func (s State) deletedWith(o, other *Object, depth int) bool {
	if o == other {
		return true
	}
	return depth < maxDepth && slices.ContainsFunc(s.above(o), func(up *Object) bool { return s.deletedWith(up, other, depth+1) })
}
