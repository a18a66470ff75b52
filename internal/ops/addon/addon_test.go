package addon

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"

	"github.com/hactl/hactl/internal/addons"
	"github.com/hactl/hactl/internal/addons/applier"
	"github.com/hactl/hactl/internal/addons/manifest"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/test/etcdtest"
	"github.com/hactl/hactl/test/must"
)

const web = `apiVersion: apps/v1
kind: Deployment
metadata:
  name: web
spec:
  replicas: -1
  template:
    spec:
      containers:
      - name: web
        imag: x
        resources: {limits: {cpu: 1m, memory: 1GB}}
data: {good: YQ==, bad: a b}
`

// cluster has a real store, and an API server that answers as it is told.
type cluster struct {
	*testing.T
	store   *addons.Store
	changes []applier.Change
	asked   string
	answer  func() bool
	mutate  func(*session) // nil: it is told the truth
}

func newCluster(t *testing.T) *cluster {
	store := must.Get(addons.NewStore(etcdtest.Start(t, 1, etcdtest.Options{}).Client(), make([]byte, 32)))(t)
	return &cluster{T: t, store: store}
}

func (c *cluster) do(w wish, text string, o Options) (*Result, error) {
	c.asked = ""
	o.Name, o.NoWait, o.Timeout, o.Progress = cmp.Or(o.Name, "shop"), true, time.Minute, io.Discard
	o.Confirm = func(question string) (bool, error) { c.asked = question; return c.answer(), nil }
	if text != "" {
		o.Paths, o.Stdin = []string{"-"}, strings.NewReader(text)
	}
	files, err := o.read(c.Context())
	if err != nil {
		return nil, err
	}
	s := &session{Options: o, store: c.store}
	s.dryRun = func(context.Context, addons.Spec, []*unstructured.Unstructured) ([]applier.Change, error) {
		return c.changes, nil
	}
	if c.mutate != nil {
		c.mutate(s)
	}
	return s.change(c.Context(), w, files)
}

func (c *cluster) wantGeneration(want int64, why string) addons.Addon {
	c.Helper()
	a, _ := c.store.Get(c.Context(), "shop")
	if a.Generation != want {
		c.Fatalf("%s: generation %d, want %d", why, a.Generation, want)
	}
	return a
}

func TestNothingIsStoredUnlessReviewedAndConfirmed(t *testing.T) {
	c := newCluster(t)
	ref := addons.Ref{Group: "apps", Kind: "Deployment", Namespace: "default", Name: "web"}
	if _, err := c.do(removed, "", Options{}); exitcode.Of(err) != exitcode.Usage {
		t.Errorf("rm of an unknown add-on: %v", err)
	}

	c.changes = []applier.Change{{Ref: ref, Action: applier.Refused, Reason: "spec.replicas: Invalid value: -1"}}
	if _, err := c.do(enabled, web, Options{}); exitcode.Of(err) != exitcode.Usage || !strings.Contains(err.Error(), "standard input:6: Deployment web: spec.replicas") {
		t.Errorf("refused by the server: %v", err)
	}
	c.wantGeneration(0, "refused")

	c.changes = []applier.Change{{Ref: ref, Action: applier.Update, Before: "a: 1\nb: 1\n", After: "a: 1\nb: 2\n"}}
	if r, err := c.do(enabled, web, Options{DryRun: true}); err != nil || r.Changes[0].Diff != "@@ -1,2 +1,2 @@\n a: 1\n-b: 1\n+b: 2\n" {
		t.Errorf("dry run: %+v, %v", r, err)
	}
	c.wantGeneration(0, "dry run")

	r, err := c.do(enabled, web, Options{Namespace: "shop", CreateNamespace: true, Policy: addons.CreateOnce})
	if err != nil || c.asked != "" || r.Addon.State != addons.Pending {
		t.Fatalf("apply: %+v, %v, asked %q", r, err, c.asked)
	}
	objects, err := c.store.Objects(t.Context(), c.wantGeneration(1, "applied").Record)
	if err != nil || len(objects) != 2 || objects[0].GetNamespace() != "shop" || addons.RefOf(objects[1]).String() != "Namespace shop" {
		t.Errorf("stored %v, %v", objects, err)
	}

	c.changes = append(c.changes, applier.Change{Ref: addons.Ref{Kind: "Namespace", Name: "shop"}, Index: -1, Action: applier.Delete})
	c.answer = func() bool { return false }
	if r, err := c.do(enabled, web, Options{}); r != nil || err != nil || !strings.Contains(c.asked, "delete Namespace shop\nEverything in a namespace") {
		t.Errorf("declined: %+v, %v, asked %q", r, err, c.asked)
	}
	c.wantGeneration(1, "declined")

	c.answer = func() bool {
		_, err := c.store.Update(t.Context(), "shop", objects[:1], nil)
		return err == nil
	}
	if _, err := c.do(removed, "", Options{}); exitcode.Of(err) != exitcode.Refused {
		t.Errorf("changed during the question: %v", err)
	}
	c.wantGeneration(2, "changed during the question")

	c.answer = func() bool { return true }
	must.Get(c.do(disabled, "", Options{}))(t)
	if a := c.wantGeneration(3, "disabled"); a.Enabled || a.Removed || a.Policy != addons.CreateOnce || a.Objects != 1 {
		t.Errorf("disabled: %+v", a)
	}

	l, err := (&session{store: c.store}).list(t.Context())
	if n := len(config.AddonNames()); err != nil || len(l.Addons) != n+1 || l.Addons[0].State != addons.Disabled || l.Addons[n].Name != "shop" {
		t.Errorf("list: %+v, %v", l, err)
	}
}

func TestOnlyWhatTheQuestionShowsIsStored(t *testing.T) {
	c := newCluster(t)
	c.answer = func() bool { return true }
	all := Options{Prune: addons.PruneAll, Recreate: true, Adopt: true}
	if _, err := c.do(enabled, web, all); err != nil || c.wantGeneration(1, "created").Armed() {
		t.Fatalf("flags that no change needs are stored, or: %v", err)
	}
	c.changes = slices.Repeat([]applier.Change{{Index: -1, Action: applier.Delete}}, listed)
	c.changes = append(c.changes, applier.Change{
		Ref: addons.Ref{Kind: "Cluster", Name: "db"}, Index: -1, Action: applier.Delete,
		Claims: []addons.Ref{{Kind: "PersistentVolumeClaim", Name: "db-1"}}, Needs: addons.Consent{Delete: []types.UID{"1", "2"}},
	})
	if _, err := c.do(enabled, web, all); err != nil || !strings.HasPrefix(c.asked, "This would:\n  delete Cluster db\n  delete PersistentVolumeClaim db-1, which Cluster db owns\n") {
		t.Fatalf("%v; asked %q", err, c.asked)
	}
	a := c.wantGeneration(2, "confirmed")
	if want := (addons.Spec{Enabled: true, Policy: addons.Managed, Prune: addons.PruneAll, Consent: &addons.Consent{Delete: []types.UID{"1", "2"}}}); !reflect.DeepEqual(a.Spec, want) {
		t.Errorf("stored %+v with %+v", a.Spec, a.Consent)
	}
	c.answer = func() bool {
		_, err := c.store.Amend(t.Context(), a.Record, a.Disarmed())
		return err == nil
	}
	if r, err := c.do(disabled, "", Options{}); r == nil || err != nil {
		t.Errorf("an agent has disarmed it during the question: %v", err)
	}
}

func TestDisablingABuiltInSaysWhatItMeans(t *testing.T) {
	changes := make([]Change, listed+3)
	for i := range changes {
		changes[i].Action = applier.Delete
	}
	for _, name := range config.AddonNames() {
		q := (&session{Options: Options{Name: name}}).question(absent(name), addons.Spec{}, changes)
		if want := "and 3 more; --dry-run lists all\n" + withoutIt[name] + "\nDisable add-on " + name + ", which deletes 23 objects?"; !strings.HasSuffix(q, want) {
			t.Errorf("asked %q", q)
		}
	}
}

func TestRefusalsFindTheirLines(t *testing.T) {
	set := must.Get(manifest.Read([]string{"-"}, strings.NewReader(web)))(t)
	for reason, want := range map[string]string{
		`Deployment.apps "web" is invalid: [spec.replicas: Invalid value: -1: must be positive, spec.template.spec.containers[0].image: Required value]`: "" +
			"6 spec.replicas: Invalid value: -1: must be positive|10 spec.template.spec.containers[0].image: Required value",
		`failed to create typed patch object (default/web; apps/v1, Kind=Deployment): .spec.template.spec.containers[name="web"].imag: field not declared in schema`: "" +
			`11 spec.template.spec.containers[name="web"].imag: field not declared in schema`,
		"errors:\n  .spec.replicas: expected numeric, got &value.valueUnstructured{Value:true}\n  .spec.x: field not declared in schema": "" +
			"5 spec.x: field not declared in schema|6 spec.replicas: expected numeric, got true",
		"unable to convert: quantities must match the regular expression": "" +
			`12 spec.template.spec.containers[0].resources.limits.memory: "1GB" is not a quantity, such as 500m, 2 or 1Gi`,
		"error decoding from json: illegal base64 data at input byte 1": "13 data.bad is not base64",
		"the cluster has no kind Deployment in apps/v1":                 "2 the cluster has no kind Deployment in apps/v1",
		"admission webhook denied the request":                          "1 admission webhook denied the request",
	} {
		var got []string
		for _, f := range locate(set.Objects[0], reason, "use --namespace with --create-namespace") {
			got = append(got, fmt.Sprint(f.Line, " ", strings.TrimPrefix(f.Message, "Deployment web: ")))
		}
		if strings.Join(got, "|") != want {
			t.Errorf("%s\ngot  %q\nwant %q", reason, got, want)
		}
	}
}

func TestTheStoreTakesWhatTheReaderDoes(t *testing.T) {
	if manifest.MaxObjects != addons.MaxObjects || manifest.MaxBytes > addons.MaxBytes {
		t.Error("the limits differ from those in docs/addons.md")
	}
}

// story is a store whose add-on goes through states, 20 s each; the last one stays.
type story struct {
	store
	began  time.Time
	record addons.Record
	states []string
}

func (s story) List(context.Context) ([]addons.Addon, error) {
	state := s.states[min(int(time.Since(s.began)/(20*time.Second)), len(s.states)-1)]
	a := addons.Addon{Record: s.record, Status: addons.Status{State: addons.State(state), Message: "why\x1b[2J"}}
	switch state {
	case "no-etcd":
		return nil, errors.New("no leader")
	case "gone":
		return nil, nil
	case "replaced":
		a.Generation, a.Digest, a.Status.State = 9, "other", addons.Ready
	}
	return []addons.Addon{a}, nil
}

func TestWait(t *testing.T) {
	for _, tc := range []struct {
		states  string
		removed bool
		code    int
		after   time.Duration
	}{
		{"pending progressing ready", false, exitcode.OK, 40 * time.Second},
		{"waiting", false, exitcode.OK, 0},
		{"failed no-etcd progressing failed failed ready", false, exitcode.OK, 100 * time.Second},
		{"pending no-etcd no-etcd no-etcd failed ready", false, exitcode.OK, 100 * time.Second},
		{"failed", false, exitcode.Unhealthy, grace},
		{"pending", false, exitcode.TimedOut, 5 * time.Minute},
		{"no-etcd", false, exitcode.TimedOut, 5 * time.Minute},
		{"pending replaced", false, exitcode.Failed, 20 * time.Second},
		{"pending gone", false, exitcode.Failed, 20 * time.Second},
		{"removing disabled gone", true, exitcode.OK, 40 * time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			var progress strings.Builder
			record := addons.Record{Name: "shop", Generation: 2, Digest: "d", Spec: addons.Spec{Enabled: !tc.removed, Removed: tc.removed}}
			began := time.Now()
			s := &session{Options: Options{Name: "shop", Timeout: 5 * time.Minute, Progress: &progress}, store: story{nil, began, record, strings.Fields(tc.states)}}
			_, err := s.wait(t.Context(), record)
			if exitcode.Of(err) != tc.code || time.Since(began) != tc.after {
				t.Errorf("%s: exit code %d after %v: %v", tc.states, exitcode.Of(err), time.Since(began), err)
			}
			if text := progress.String(); strings.Contains(text, "\x1b") || strings.Count(text, "\n") > len(strings.Fields(tc.states)) {
				t.Errorf("%s: progress %q", tc.states, text)
			}
		})
	}
}

func TestEnablingTheNetworkSaysWhatNodesNeed(t *testing.T) {
	for _, prepared := range []bool{false, true} {
		var said strings.Builder
		(&session{Options: Options{Name: config.AddonNetwork, Progress: &said}, prepared: prepared}).warnOfNodes(enabled)
		if strings.Contains(said.String(), "addons.network.enabled: true") == prepared {
			t.Errorf("prepared: %v; it said %q", prepared, said.String())
		}
	}
}

func TestUsersKeepTheNamesThatWereTheirs(t *testing.T) {
	c := newCluster(t)
	c.answer = func() bool { return true }
	own := Options{Name: config.AddonIngress}
	for i, step := range []struct {
		wish wish
		text string
	}{{enabled, web}, {enabled, web + "# again"}, {disabled, ""}, {enabled, ""}, {removed, ""}} {
		_, err := c.do(step.wish, step.text, own)
		if a, _ := c.store.Get(t.Context(), own.Name); err != nil || a.Generation == 0 || a.BuiltIn {
			t.Fatalf("step %d: %+v, %v", i, a, err)
		}
	}
	set := must.Get(manifest.Read([]string{"-"}, strings.NewReader(web)))(t)
	must.Get(c.store.Update(t.Context(), config.AddonStorage, set.Unstructured(), func(spec *addons.Spec) error {
		spec.BuiltIn, spec.Enabled = true, true
		return nil
	}))(t)
	for w, text := range map[wish]string{enabled: web, removed: ""} {
		if _, err := c.do(w, text, Options{Name: config.AddonStorage}); exitcode.Of(err) != exitcode.Usage {
			t.Errorf("the built-in one was there first: %v", err)
		}
	}
}
