package past

import (
	"cmp"
	"context"
	"errors"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/rogpeppe/go-internal/diff"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/internal/backup/chain"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/kube/stored"
)

// Event is a line of `backup history -o json`: a contract, see docs/reference/json.md.
type Event struct {
	Point
	Change    string `json:"change"` // created, changed, deleting or deleted
	Namespace string `json:"namespace,omitempty"`
	Object    string `json:"object"`
	Diff      string `json:"diff,omitempty"`
	Note      string `json:"note,omitempty"` // why its content is unknown
}

// Query selects the Events of a history.
type Query struct {
	stored.Selector
	Since             time.Time
	Diff, ShowSecrets bool
}

// noise reports whether k is of a resource that changes all the time, and that nobody needs back.
func noise(k stored.Key) bool { return k.Type() == "events" || k.Type() == "leases" }

// selects leaves out the noise unless it is asked for, and in a namespace what is outside it.
func (q Query) selects(k stored.Key) bool {
	if q.Type != "" {
		return q.Matches(k)
	}
	inNamespace := q.Namespace == "" || k.Namespace == q.Namespace || k == stored.Namespace(q.Namespace)
	return inNamespace && !noise(k)
}

// History calls each for every change, the oldest first, except those of a status alone. It returns the Point since
// which it knows them.
func (a *Archive) History(ctx context.Context, q Query, each func(Event) error) (Point, error) {
	q.Selector = a.resolving(q.Selector)
	r := &replay{Archive: a, want: q.selects, see: func(c change) error {
		steps := []change{c}
		if c.from != nil && c.to != nil && c.from.UID != c.to.UID && c.from.Unreadable == nil && c.to.Unreadable == nil {
			steps = []change{{c.Point, c.key, c.from, nil}, {c.Point, c.key, nil, c.to}}
		}
		for _, step := range steps {
			if e, shown := q.event(step); shown {
				if err := each(e); err != nil {
					return err
				}
			}
		}
		return nil
	}}
	err := r.run(ctx, a.lastBefore(chain.Moment{Time: later(q.Since, time.Unix(0, 0))}), len(a.sources)-1)
	if err == nil && r.state == nil {
		err = errors.Join(r.problems...)
	}
	return r.begin, cmp.Or(err, checkType(q.Selector))
}

// lastBefore returns the index of the newest source that is not after m, or else of the oldest.
func (a *Archive) lastBefore(m chain.Moment) int {
	for i, s := range slices.Backward(a.sources) {
		laterRevision := m.Revision != 0 && s.revision > m.Revision
		laterTime := !m.Time.IsZero() && s.made.After(m.Time)
		if !laterRevision && !laterTime {
			return i
		}
	}
	return 0
}

func (q Query) event(c change) (e Event, shown bool) {
	if c.Time.Before(q.Since) {
		return e, false
	}
	o := c.to
	e = Event{Point: c.Point, Change: "changed", Namespace: c.key.Namespace}
	switch {
	case c.to == nil:
		e.Change, o = "deleted", c.from
	case c.from == nil:
		e.Change = "created"
	case c.to.Deleting && !c.from.Deleting:
		e.Change = "deleting"
	}
	e.Object = o.String()
	if e.Change != "changed" && !q.Diff {
		return e, true
	}
	before, ferr := withoutStatus(c.from)
	after, terr := withoutStatus(c.to)
	if err := errors.Join(ferr, terr); err != nil {
		e.Note, _, _ = strings.Cut(err.Error(), "\n")
		return e, true
	}
	if reflect.DeepEqual(before, after) {
		return e, false
	}
	if q.Diff {
		if !q.ShowSecrets && c.key.Type() == "secrets" {
			mask(before, after)
		}
		e.Diff = unified(before, after)
	}
	return e, true
}

// withoutStatus returns an object without its status and the API server's bookkeeping.
func withoutStatus(o *Object) (map[string]any, error) {
	if o == nil {
		return nil, nil
	}
	content, _, err := o.Content()
	if err != nil {
		return nil, err
	}
	delete(content.Object, "status")
	for _, field := range []string{"managedFields", "resourceVersion", "generation"} {
		unstructured.RemoveNestedField(content.Object, "metadata", field)
	}
	return content.Object, nil
}

// mask hides the values of two versions of a Secret, but not which of them differ. That includes the annotations,
// in which kubectl and other tools keep a copy.
func mask(before, after map[string]any) {
	for _, path := range [][]string{{"data"}, {"metadata", "annotations"}} {
		valuesOf := func(secret map[string]any) map[string]any {
			field, _, _ := unstructured.NestedFieldNoCopy(secret, path...)
			values, _ := field.(map[string]any)
			return values
		}
		old, values := valuesOf(before), valuesOf(after)
		for name, value := range values {
			values[name] = "***"
			if was, had := old[name]; had && !reflect.DeepEqual(was, value) {
				values[name] = "*** (changed)"
			}
		}
		for name := range old {
			old[name] = "***"
		}
	}
}

// unified returns the hunks of a diff between two objects as YAML.
func unified(before, after map[string]any) string {
	text := func(o map[string]any) []byte {
		if o == nil {
			return nil
		}
		out, _ := yaml.Marshal(o) // it has only JSON's types
		return out
	}
	all := string(diff.Diff("", text(before), "", text(after)))
	return all[strings.Index(all, "\n@@")+1:]
}

// Get returns an object as it was at a moment, and the last Point up to that moment that a source has.
func (a *Archive) Get(ctx context.Context, sel stored.Selector, at chain.Moment, showSecrets bool) (map[string]any, Point, error) {
	sel = a.resolving(sel)
	found, err := a.find(ctx, sel, &replay{Archive: a, want: sel.Matches, until: at})
	if err != nil {
		return nil, Point{}, err
	}
	content, complete, err := found.Target.Content()
	if err != nil {
		return nil, Point{}, exitcode.Errorf(exitcode.Failed, "%s cannot be read: %w", found.Target, err).
			WithHint("hactl dev up --restore FILE starts an API server on a backup")
	}
	if found.Stale {
		a.say("warning: no backup has the changes between %s and that moment", found.When())
	}
	if !complete {
		a.say("warning: %s has fields that this hactl does not know, and that are missing here", found.Target)
	}
	content.SetManagedFields(nil)
	if !showSecrets && found.Target.Type() == "secrets" {
		mask(nil, content.Object)
		a.say("the Secret's values are hidden; --show-secrets prints them")
	}
	return content.Object, found.Point, nil
}

// refuseUnknownRevision refuses a revision that r has not found, if the cluster has never had that revision, or if the
// number may be a Unix time. The last state before such a revision could be from any time.
func (r *replay) refuseUnknownRevision() error {
	switch hint := r.until.UnixHint(); {
	case r.at.Revision >= r.until.Revision:
	case hint != "":
		return exitcode.Errorf(exitcode.Refused, "no backup has %s", r.until).WithHint("%s", hint)
	case r.readEtcd:
		return exitcode.Errorf(exitcode.Refused, "the cluster is at revision %d, before %s", r.at.Revision, r.until).WithHint("use an earlier revision, or latest")
	}
	return nil
}

// find returns the objects that r has at its end, if the one that sel names is among them.
func (a *Archive) find(ctx context.Context, sel stored.Selector, r *replay) (*Found, error) {
	at := r.until
	for first := a.lastBefore(at); r.state == nil && first >= 0; first-- { // the best source may be unreadable
		if err := r.run(ctx, first, len(a.sources)-1); err != nil {
			return nil, err
		}
	}
	if err := r.refuseUnknownRevision(); err != nil {
		return nil, errors.Join(append(r.problems, err)...)
	}
	if r.state == nil {
		return nil, errors.Join(append(r.problems, exitcode.Errorf(exitcode.Failed, "no backup reaches back to that moment").WithHint("hactl backup ls"))...)
	}
	if err := checkType(sel); err != nil {
		return nil, errors.Join(append(r.problems, err)...)
	}
	target, err := r.state.One(sel)
	if err == nil && target == nil {
		err = exitcode.Errorf(exitcode.Failed, "there was no %s at %s", sel, r.at).WithHint("%s", historyHint(sel))
	}
	found := &Found{Point: r.at, State: r.state, Target: target}
	mayHaveGap := at.Revision == 0 && r.problems != nil
	found.Stale = r.at.Revision < at.Revision || at.Time.Sub(r.at.Time) > 3*leasePeriod || mayHaveGap
	if !found.Stale {
		r.problems = nil
	}
	return a.judge(found, r.problems), err
}
