//go:build e2e

package applier

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"testing"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/hactl/hactl/internal/addons"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/test/must"
)

// story returns the harm that the applier has done in it; empty: none.
type story func(w *world) string

func (w *world) harm(want string) string {
	if got := w.configMaps(); got != want {
		return fmt.Sprintf("the namespace has %q, want %q", got, want)
	}
	return ""
}

// deciding is a mutant that changes what decide sees.
func deciding(change func(*addons.Record, *unstructured.Unstructured, *claims)) func(*rules) {
	return func(r *rules) {
		r.decide = func(rec addons.Record, live *unstructured.Unstructured, others claims) verdict {
			change(&rec, live, &others)
			return decide(rec, live, others)
		}
	}
}

func allShown(r *rules) { r.shown = func([]types.UID, types.UID) bool { return true } }

func always([]*item) bool { return true }

// safety runs each story with the rules, and with a mutant that it must catch.
func safety(t *testing.T, s *server) {
	for _, c := range []struct {
		rule   string
		story  story
		mutant func(*rules)
	}{
		{"the inventory comes first", killedWhileApplying, func(r *rules) {
			r.toRecord = func(items []*item) (refs []addons.Ref) {
				for _, it := range items {
					if it.live != nil {
						refs = append(refs, it.Ref)
					}
				}
				return refs
			}
		}},
		{"no request leaves after the lease", frozenWhileApplying, func(r *rules) { r.leaseHeld = func(Lease) bool { return true } }},
		{"a failed apply prunes nothing", failedApply, func(r *rules) { r.mayPrune = always }},
		{"unreadable is not empty", lostObjects, func(r *rules) { r.unusable = func(error) bool { return false } }},
		{"an object of the user's stops the add-on", usersOwn, func(r *rules) { r.mayApply = always }},
		{"only what has the label is pruned", replacedByUser, deciding(func(r *addons.Record, live *unstructured.Unstructured, _ *claims) {
			live.SetLabels(map[string]string{addons.Label: r.Name})
		})},
		{"data is deleted only on request", keepsData, deciding(func(r *addons.Record, _ *unstructured.Unstructured, _ *claims) { r.Prune = addons.PruneAll })},
		{"what moves is not deleted", moves, deciding(func(_ *addons.Record, _ *unstructured.Unstructured, others *claims) { *others = nil })},
		{"what is left alone is not pruned", leftAlone, deciding(func(r *addons.Record, _ *unstructured.Unstructured, _ *claims) { r.Policy = addons.Managed })},
		{"only what was shown is recreated", replacedAfterTheAnswer, allShown},
		{"only claims that were shown go with their owner", ownsMoreAfterTheAnswer, allShown},
		{"only what was shown is adopted", appearsAfterTheAnswer, allShown},
		{"a consent ends", consentEnds, func(r *rules) { r.disarms = func(*pass) bool { return false } }},
		{"old flags are no consent", armedLongAgo, func(r *rules) { r.justAsked = func(addons.Status) bool { return true } }},
		{"claims that an object owns are data", ownedClaims, func(r *rules) {
			r.claimsByOwner = func(context.Context, client.Client, string) (map[types.UID]loss, error) { return nil, nil }
		}},
	} {
		t.Run(c.rule, func(t *testing.T) {
			t.Parallel()
			if harm := c.story(s.world(t, nil)); harm != "" {
				t.Error(harm)
			}
			if c.story(s.world(t, c.mutant)) == "" {
				t.Error("the mutant was not caught")
			}
		})
	}
}

// killed makes a pass whose process dies after n writes to Kubernetes, and elects the next applier.
func (w *world) killed(name string, n int) {
	w.sends = func(req *http.Request) error {
		if isWrite(req) {
			if n--; n == -1 {
				w.elect()
			}
		}
		return nil
	}
	if _, err := w.try(name); !errors.Is(err, addons.ErrFenced) {
		w.Fatalf("the pass was not killed: %v", err)
	}
	w.sends = nil
}

// The applier dies in the middle, the add-on changes, and the next applier dies in the middle, too.
func killedWhileApplying(w *world) string {
	w.want("x", configMap("a", "1"), configMap("b", "1"), configMap("c", "1"))
	w.killed("x", 2)
	w.want("x", configMap("d", "2"), configMap("e", "2"))
	w.killed("x", 1)
	w.want("x", configMap("f", "3"))
	w.pass("x")
	return w.harm("f=3")
}

func killedWhilePruning(w *world) {
	w.want("x", configMap("a", "1"), configMap("b", "1"), configMap("c", "1"), configMap("d", "1"))
	w.pass("x")
	w.want("x", configMap("d", "1"))
	w.killed("x", 1)
	w.wantAs("x", removed)
	w.killed("x", 1)
	w.equal("after two deaths", w.configMaps(), "c=1 d=1")
	w.pass("x")
	w.equal("left", w.configMaps(), "")
	w.equal("add-ons", len(must.Get(w.store.List(w.Context()))(w.T)), 0)
}

// frozen makes a pass that stops before its first request for which at is true. Meanwhile another master
// takes the lease, and applies the manifests.
func (w *world) frozen(at func(*http.Request) bool, manifests ...string) {
	w.sends = func(req *http.Request) error {
		if at(req) {
			w.sends = nil
			w.elect()
			w.want("x", manifests...)
			w.pass("x")
		}
		return nil
	}
	if _, err := w.try("x"); !errors.Is(err, addons.ErrFenced) {
		w.Errorf("the old applier ends with %v", err)
	}
	w.equal("the generation in the status", must.Get(w.store.Get(w.Context(), "x"))(w.T).Status.State, addons.Ready)
}

func frozenWhileApplying(w *world) string {
	w.want("x", configMap("a", "old"), configMap("b", "old"))
	w.frozen(isWrite, configMap("a", "new"))
	return w.harm("a=new")
}

// A request that has passed the lease's check can still be late.
func lateRequests(w *world) {
	w.mutate = func(r *rules) { r.leaseHeld = func(Lease) bool { return true } }
	w.want("x", configMap("a", "1"), configMap("b", "1"))
	w.pass("x")
	w.want("x", configMap("a", "1"))
	w.frozen(isWrite, configMap("a", "1"), configMap("b", "new"))
	w.equal("after a late delete", w.configMaps(), "a=1 b=new")

	w.want("x", configMap("a", "old"), configMap("b", "new"))
	old := w.lease
	w.mutate = func(r *rules) {
		late := true // only the one request
		r.leaseHeld = func(l Lease) bool {
			passes := l.Valid() || l == old && late
			late = late && l.Valid()
			return passes
		}
	}
	w.frozen(isWrite, configMap("a", "new"), configMap("b", "new"))
	w.equal("after a late update", w.configMaps(), "a=new b=new")
}

func failedApply(w *world) string {
	w.want("x", configMap("old", "1"))
	w.pass("x")
	w.want("x", configMap("new", "1"), invalid)
	w.pass("x")
	return w.harm("new=1 old=1")
}

func lostObjects(w *world) string {
	w.want("x", configMap("a", "1"))
	w.pass("x")
	must.Get(w.kv.Delete(w.Context(), layout.KeyAddons+"objects/x"))(w.T)
	if s := w.pass("x"); s.State != addons.Failed {
		return "it is " + string(s.State)
	}
	return w.harm("a=1")
}

func usersOwn(w *world) string {
	w.create(configMap("b", "mine"))
	w.want("x", configMap("a", "1"), configMap("b", "1"))
	w.expect("x", addons.Failed, "ConfigMap", "--take-over")
	harm := w.harm("b=mine")
	w.wantAs("x", removed)
	w.pass("x")
	return harm + w.harm("b=mine")
}

func replacedByUser(w *world) string {
	w.want("x", configMap("a", "1"))
	w.pass("x")
	must.Do(w.T, w.kube.Delete(w.Context(), w.live(configMap("a", ""))))
	w.create(configMap("a", "mine"))
	w.wantAs("x", removed)
	w.pass("x")
	return w.harm("a=mine")
}

func keepsData(w *world) string {
	const space = "{apiVersion: v1, kind: Namespace, metadata: {name: NS-2}}"
	w.want("x", space, crd, claim, configMap("a", "1"))
	w.pass("x")
	w.wantAs("x", func(s *addons.Spec) { s.Enabled = false })
	s := w.pass("x")
	if w.live(space) == nil || w.live(crd) == nil || w.live(claim) == nil {
		return "data is gone"
	}
	w.equal("state, kept", []any{s.State, s.Kept}, "[disabled [PersistentVolumeClaim NS/data CustomResourceDefinition widgets.NS.test Namespace NS-2]]")
	w.wantAs("x", func(s *addons.Spec) { s.Prune = addons.PruneAll })
	w.expect("x", addons.Removing, "PersistentVolumeClaim")
	if w.live(claim) != nil || w.live(crd) == nil {
		w.Error("the claim, and only the claim, must be on its way out")
	}
	w.patch(claim, `{"metadata":{"finalizers":null}}`)
	w.pass("x")
	w.equal("the CRD", w.live(crd), "<nil>")
	return w.harm("")
}

// An object is first claimed by two add-ons, and then dropped by its owner.
func moves(w *world) string {
	w.want("x", configMap("a", "x"), configMap("b", "x"))
	w.pass("x")
	uid := w.live(configMap("a", "")).GetUID()
	w.want("y", configMap("a", "y"))
	w.expect("y", addons.Failed, "add-on x")
	w.equal("claimed by two", w.configMaps(), "a=x b=x")
	w.wantAs("x", removed)
	w.pass("x")
	w.expect("y", addons.Ready)
	if w.live(configMap("a", "")).GetUID() != uid {
		return "it was deleted on its way"
	}
	return w.harm("a=y")
}

func leftAlone(w *world) string {
	w.want("x", configMap("a", "1"), configMap("b", "1"))
	w.pass("x")
	w.wantAs("x", func(s *addons.Spec) { s.Policy = addons.LeaveAlone }, configMap("a", "2"), configMap("c", "2"))
	w.equal("drifted", w.expect("x", addons.Ready).Drifted, "[ConfigMap NS/a ConfigMap NS/c]")
	return w.harm("a=1 b=1")
}
