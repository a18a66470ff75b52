package addon

import (
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/hactl/hactl/internal/addons"
	"github.com/hactl/hactl/internal/addons/applier"
	"github.com/hactl/hactl/internal/addons/manifest"
	"github.com/hactl/hactl/test/must"
)

// chart renders a Secret with a generated password for each name.
func chart(names ...string) (renderings [][]manifest.Source) {
	for range 3 {
		var text string
		for _, name := range names {
			text += fmt.Sprintf("---\n{apiVersion: v1, kind: Secret, metadata: {name: %s}, stringData: {password: x%s}}\n", name, rand.Text())
		}
		renderings = append(renderings, []manifest.Source{{Name: "chart", Text: []byte(text)}})
	}
	return renderings
}

// desk sends requests to a cluster whose API server has the objects that were stored last.
type desk struct {
	*cluster
	name    string
	running []*unstructured.Unstructured
	tamper  func(*Request, *session) // nil: no mutant
}

func (d *desk) send(q Request) (*Reply, error) {
	q.Name, q.Timeout = d.name, time.Minute
	s := &session{Options: q.options(), store: d.store}
	s.Progress = io.Discard
	s.live = func(context.Context, []*unstructured.Unstructured) ([]*unstructured.Unstructured, error) {
		return d.running, nil
	}
	s.dryRun = func(_ context.Context, _ addons.Spec, objects []*unstructured.Unstructured) (changes []applier.Change, _ error) {
		for _, o := range d.running {
			if !has(objects, o) {
				changes = append(changes, applier.Change{Ref: addons.Ref{Kind: "Secret", Namespace: "default", Name: o.GetName()}, Index: -1, Action: applier.Delete})
			}
		}
		return changes, nil
	}
	if d.tamper != nil {
		d.tamper(&q, s)
	}
	return s.sync(d.Context(), q)
}

// apply reviews, says yes, and stores. It returns the record afterwards.
func (d *desk) apply(q Request) addons.Addon {
	q.Step = Review
	if review, err := d.send(q); err == nil && review.Differs {
		q.Step, q.Confirmed = Store, review.Question
		_, _ = d.send(q) // only what it stores counts
	}
	return d.record()
}

func (d *desk) record() addons.Addon {
	a, _ := d.store.Get(d.Context(), d.name)
	if objects, err := d.store.Objects(d.Context(), a.Record); err == nil {
		d.running = objects
	}
	return a
}

// broken returns the first rule that the requests break; empty: none.
func (d *desk) broken() string {
	password := func() string { return fmt.Sprint(d.running[0].Object["data"]) }
	byHand := func() addons.Addon {
		must.Get(d.do(enabled, string(chart("mine")[0][0].Text), Options{Name: d.name}))(d.T)
		return d.record()
	}
	if mine := byHand(); d.apply(Request{Remove: true}).Generation != mine.Generation {
		return "prunes what hactl addon apply stored"
	} else if d.apply(Request{Renderings: chart("a"), Prune: true}).Generation != mine.Generation {
		return "takes over unasked"
	}
	first := d.apply(Request{Renderings: chart("a", "b"), Prune: true, TakeOver: true})
	if !first.FromFile || first.Objects != 2 {
		d.Fatalf("--take-over: %+v", first)
	}
	was := password()
	if d.apply(Request{Renderings: chart("a", "b")}).Generation != first.Generation {
		return "changes in a second run"
	}
	if d.apply(Request{Renderings: chart("b")}).Generation != first.Generation {
		return "deletes without --prune"
	}
	if _, _ = d.send(Request{Step: Store, Renderings: chart("a"), Prune: true, Confirmed: "another question"}); d.record().Generation != first.Generation {
		return "deletes what was not confirmed"
	}
	if a := d.apply(Request{Renderings: chart("a"), Prune: true}); a.Objects != 1 || password() != was {
		d.Fatalf("--prune: %+v", a)
	}
	d.name += "-again" // as if the store had lost it
	if d.apply(Request{Renderings: chart("a")}); password() != was {
		return "replaces a password that is in use"
	}
	if mine := byHand(); mine.FromFile {
		d.Fatal("hactl addon apply has left the add-on to the file")
	}
	return ""
}

// forgetful is a store that cannot read objects.
type forgetful struct{ store }

func (forgetful) Objects(context.Context, addons.Record) ([]*unstructured.Unstructured, error) {
	return nil, addons.ErrUnreadable
}

func TestSyncMutants(t *testing.T) {
	blind := func(context.Context, []*unstructured.Unstructured) ([]*unstructured.Unstructured, error) {
		return nil, nil
	}
	c := newCluster(t)
	for name, m := range map[string]struct {
		tamper func(*Request, *session)
		breaks string
	}{
		"none":                {nil, ""},
		"all-are-the-files":   {func(q *Request, s *session) { s.fromFile = !q.Remove }, "prunes what hactl addon apply stored"},
		"always-takes-over":   {func(q *Request, s *session) { s.Adopt = !q.Remove }, "takes over unasked"},
		"renders-once":        {func(q *Request, _ *session) { q.Renderings = q.Renderings[:min(1, len(q.Renderings))] }, "changes in a second run"},
		"forgets-the-store":   {func(_ *Request, s *session) { s.store = forgetful{s.store} }, "deletes without --prune"},
		"always-prunes":       {func(q *Request, _ *session) { q.Prune = true }, "deletes without --prune"},
		"ignores-the-cluster": {func(_ *Request, s *session) { s.live = blind }, "replaces a password that is in use"},
		"any-answer-is-yes": {func(q *Request, s *session) {
			if q.Confirmed == "another question" {
				q.Confirmed = "This would:\n  delete Secret default/b\nApply add-on " + s.Name + ", which deletes 1 object?"
			}
		}, "deletes what was not confirmed"},
	} {
		if got := (&desk{cluster: c, name: name, tamper: m.tamper}).broken(); got != m.breaks {
			t.Errorf("mutant %s %q, want %q", name, got, m.breaks)
		}
	}
}

func TestTheFileLeavesADisabledAddonAlone(t *testing.T) {
	d := &desk{cluster: newCluster(t), name: "shop"}
	d.answer = func() bool { return true }
	d.apply(Request{Renderings: chart("a")})
	must.Get(d.do(disabled, "", Options{}))(t)
	if a := d.apply(Request{Renderings: chart("a", "b")}); a.Enabled || a.Objects != 1 {
		t.Errorf("%+v", a)
	}
	if a := d.apply(Request{Remove: true}); !a.Removed || a.Prune != addons.PruneSafe {
		t.Errorf("pruned: %+v", a)
	}
}

func TestReplacingAGeneratedValueNeedsAnAnswer(t *testing.T) {
	d := &desk{cluster: newCluster(t), name: "shop"}
	labelled := func(label string) Request {
		q := Request{Step: Store, Renderings: chart("a")}
		for _, sources := range q.Renderings {
			sources[0].Text = []byte(strings.Replace(string(sources[0].Text), "password: x", "password: "+label, 1))
		}
		return q
	}
	first := d.apply(labelled("old-"))
	if _, err := d.send(labelled("new.x")); err == nil || d.record().Generation != first.Generation {
		t.Errorf("without an answer: %v", err)
	}
	if d.apply(labelled("new.x")).Generation == first.Generation {
		t.Error("the answer does not count")
	}
}

func TestAdoptingAsksBeforeItRemovesFields(t *testing.T) {
	c := newCluster(t)
	c.changes = []applier.Change{{Ref: addons.Ref{Kind: "Deployment", Name: "web"}, Action: applier.Update, Strips: true}}
	var cautioned string
	o := Options{Adopt: true, Caution: func(question string) (bool, error) { cautioned = question; return false, nil }}
	if r, err := c.do(enabled, web, o); r != nil || err != nil || !strings.Contains(cautioned, "lack:\n  Deployment web\n") {
		t.Errorf("%v, %v, asked %q", r, err, cautioned)
	}
	c.changes, c.answer = slices.Concat(c.changes, []applier.Change{{Index: -1, Action: applier.Delete}}), func() bool { return false }
	if _, err := c.do(enabled, web, o); err != nil || !strings.Contains(c.asked, "  Deployment web\nThis would:") {
		t.Errorf("with a deletion: %v, asked %q", err, c.asked)
	}
	c.wantGeneration(0, "declined")
}
