package undelete

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	jsonpatch "gopkg.in/evanphx/json-patch.v4"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/internal/kube/stored"
	"github.com/hactl/hactl/internal/ops/past"
	"github.com/hactl/hactl/test/must"
)

const retained = "spec: {persistentVolumeReclaimPolicy: Retain, local: {path: /data}, claimRef: {namespace: shop, name: data, uid: data}}"

// before has a line for each object: its key, version, kind, owner and content. Its UID is its name.
const before = `namespaces/kube-system v1 Namespace -
namespaces/shop v1 Namespace -
apiextensions.k8s.io/customresourcedefinitions/widgets.example.com apiextensions.k8s.io/v1 CustomResourceDefinition - spec: {versions: [{name: v1, served: false}, {name: v2, served: true}]}
example.com/widgets/shop/w example.com/v1 Widget -
secrets/shop/generated v1 Secret w data: {password: b2xk}
secrets/shop/token v1 Secret - type: kubernetes.io/service-account-token, data: {token: b2xk}
serviceaccounts/shop/default v1 ServiceAccount - imagePullSecrets: [{name: registry}]
configmaps/shop/settings v1 ConfigMap - data: {colour: old}
configmaps/shop/kube-root-ca.crt v1 ConfigMap -
configmaps/other/elsewhere v1 ConfigMap -
persistentvolumes/pv v1 PersistentVolume - ` + retained + `
persistentvolumeclaims/shop/data v1 PersistentVolumeClaim db spec: {volumeName: pv}
statefulsets/shop/db apps/v1 StatefulSet -
deployments/shop/web apps/v1 Deployment -
replicasets/shop/web-1 apps/v1 ReplicaSet web
pods/shop/web-1-a v1 Pod web-1 spec: {volumes: [{name: tmp, ephemeral: {}}]}
persistentvolumeclaims/shop/web-1-a-tmp v1 PersistentVolumeClaim web-1-a
pods/shop/once v1 Pod - spec: {restartPolicy: Never}
jobs/shop/migration batch/v1 Job - spec: {}, status: {conditions: [{type: Complete, status: "True"}]}
jobs/shop/running batch/v1 Job - spec: {}`

func parse(t *testing.T, lines string) past.State {
	state, kinds := past.State{}, map[string]string{"gone": "Widget"}
	for line := range strings.Lines(lines) {
		f := strings.SplitN(strings.TrimSpace(line)+" ", " ", 5)
		k, _ := stored.ParseKey(f[0])
		o := &unstructured.Unstructured{}
		owners := ""
		if kinds[k.Name] = f[2]; f[3] != "-" {
			owners = fmt.Sprintf(", ownerReferences: [{apiVersion: v1, kind: %q, name: %s, uid: %[2]s, controller: true}]", kinds[f[3]], f[3])
		}
		if err := yaml.Unmarshal(fmt.Appendf(nil, "{apiVersion: %s, kind: %s, metadata: {name: %s, uid: %[3]s, generation: 7, resourceVersion: '1'%s}, %s}", f[1], f[2], k.Name, owners, f[4]), o); err != nil {
			t.Fatal(line, err)
		}
		state[k] = &past.Object{Key: k, Kind: f[2], UID: o.GetUID(), Owners: o.GetOwnerReferences(),
			Content: func() (*unstructured.Unstructured, bool, error) { return o.DeepCopy(), true, nil }}
	}
	return state
}

// cluster is an API server that stores objects by their paths.
type cluster struct {
	objects   map[string]*unstructured.Unstructured
	writes    []string
	failAt    int               // the number of the write from which all are refused; 0: none
	lie       *strings.Replacer // changes what a mutant reads
	after     func(write string)
	interrupt func()
}

const (
	inShop     = "/api/v1/namespaces/shop/"
	pv         = "/api/v1/persistentvolumes/pv"
	claim      = inShop + "persistentvolumeclaims/data"
	definition = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions/widgets.example.com"
	widget     = "/apis/example.com/v2/namespaces/shop/widgets/w"
)

func (c *cluster) put(t *testing.T, at, content string) {
	o := &unstructured.Unstructured{}
	must.Do(t, yaml.Unmarshal([]byte("{apiVersion: v1, kind: Any, "+content+"}"), o))
	o.SetName(path.Base(at))
	o.SetResourceVersion(fmt.Sprint("put", len(content)))
	c.objects[at] = o
}

// afterDeletion returns a cluster that only has the released volume.
func afterDeletion(t *testing.T) *cluster {
	c := &cluster{objects: map[string]*unstructured.Unstructured{}, lie: strings.NewReplacer(), after: func(string) {}}
	c.put(t, "/api/v1/namespaces/kube-system", "metadata: {uid: kube-system}")
	c.put(t, pv, retained)
	return c
}

func (c *cluster) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	at := strings.TrimSuffix(r.URL.Path, "/status")
	if parts := strings.Split(at, "/"); parts[1] == "apis" && len(parts) <= 4 { // discovery
		fmt.Fprintf(w, `{"versions": [{"groupVersion": "%s/v1", "version": "v1"}], "resources": [{"name": "customresourcedefinitions"},
			{"name": "deployments"}, {"name": "statefulsets"}, {"name": "jobs"}, {"name": "cronjobs"}, {"name": "clustertrustbundles"}]}`, parts[2])
		return
	}
	body, _ := io.ReadAll(r.Body)
	sent := &unstructured.Unstructured{}
	_ = json.Unmarshal(body, &sent.Object)
	if r.Method == http.MethodPost {
		at += "/" + sent.GetName()
	}
	if r.Method == http.MethodPost && sent.GetKind() == "Widget" {
		version := versionNamed(c.objects[definition], sent.GroupVersionKind().Version)
		if version == nil {
			w.WriteHeader(http.StatusNotFound)
			return
		}
		if version["subresources"] != nil {
			delete(sent.Object, "status")
		}
		at = widget
		sent.SetManagedFields([]metav1.ManagedFieldsEntry{{Manager: "hactl", APIVersion: sent.GetAPIVersion()}})
		sent.SetAPIVersion("example.com/v2")
	}
	unconditional := sent.GetResourceVersion() == "" && sent.GetManagedFields() != nil
	var answer any = c.objects[at]
	switch o := c.objects[at]; {
	case r.URL.Query().Has("fieldValidation") && sent.Object["removed"] != nil:
		w.WriteHeader(http.StatusBadRequest)
	case r.URL.Query().Has("dryRun"):
	case r.Method != http.MethodGet && c.failAt > 0 && len(c.writes)+1 >= c.failAt:
		w.WriteHeader(http.StatusForbidden)
	case at == string(apiclient.Volumes):
		items := []any{}
		for at, o := range c.objects {
			if path.Dir(at) == string(apiclient.Volumes) {
				items = append(items, o)
			}
		}
		answer = map[string]any{"items": items}
	case o == nil && r.Method != http.MethodPost:
		w.WriteHeader(http.StatusNotFound)
	case r.Method == http.MethodGet:
	case r.Method == http.MethodPost && o != nil, r.Method == http.MethodPatch && !unconditional && sent.GetResourceVersion() != o.GetResourceVersion():
		w.WriteHeader(http.StatusConflict)
	default:
		if o == nil {
			sent.SetUID(types.UID("new-" + sent.GetName()))
		} else {
			old, _ := json.Marshal(o)
			merged, _ := jsonpatch.MergePatch(old, body)
			sent.Object = nil
			_ = json.Unmarshal(merged, &sent.Object)
		}
		c.objects[at], c.writes = sent, append(c.writes, r.Method+" "+path.Base(at))
		sent.SetResourceVersion(fmt.Sprint(len(c.writes)))
		c.after(c.writes[len(c.writes)-1])
	}
	text, _ := json.Marshal(answer)
	_, _ = c.lie.WriteString(w, string(text))
}

// RoundTrip lets a client ask without a connection.
func (c *cluster) RoundTrip(r *http.Request) (*http.Response, error) {
	if err := r.Context().Err(); err != nil {
		return nil, err
	}
	if r.Body == nil {
		r.Body = http.NoBody
	}
	w := httptest.NewRecorder()
	c.ServeHTTP(w, r)
	return w.Result(), nil
}

func (c *cluster) undelete(t *testing.T, lines, target string, change ...func(*session)) (*Plan, error) {
	found := &past.Found{State: parse(t, lines)}
	sel, _ := stored.ParseSelector(target, "shop")
	found.Target, _ = found.State.One(sel)
	s := &session{api: apiclient.Over(&http.Client{Transport: c}, "https://cluster.invalid"), found: found}
	s.Progress, s.Confirm = io.Discard, func(*Plan) (bool, error) { return true, nil }
	for _, f := range change {
		f(s)
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	c.interrupt = cancel
	return s.run(ctx)
}

func (c *cluster) field(at string, path ...string) string {
	if c.objects[at] == nil {
		return "missing"
	}
	value, _, _ := unstructured.NestedFieldNoCopy(c.objects[at].Object, path...)
	return fmt.Sprint(value)
}

func (c *cluster) String() string {
	var all strings.Builder
	for _, at := range slices.Sorted(maps.Keys(c.objects)) {
		o := c.objects[at].DeepCopy()
		o.SetResourceVersion("")
		fmt.Fprintln(&all, at, o.Object)
	}
	return all.String()
}

func TestANamespaceComesBack(t *testing.T) {
	c := afterDeletion(t)
	c.after = func(write string) {
		if write == "POST shop" {
			c.put(t, inShop+"serviceaccounts/default", "metadata: {uid: made}")
		}
	}
	p, err := c.undelete(t, before, "ns/shop")
	want := "POST shop, POST widgets.example.com, PATCH default, POST generated, POST token, POST settings, PATCH pv, POST data, " +
		"POST web, POST db, PATCH data, POST running, POST w, PATCH generated"
	if got := strings.Join(c.writes, ", "); err != nil || got != want {
		t.Fatalf("%v\ngot  %s\nwant %s", err, got, want)
	}
	if p.Count(Remade) != 4 || p.Count(Skip) != 2 || slices.ContainsFunc(p.Steps, func(s *Step) bool { return s.Done != s.Writes() }) {
		t.Errorf("%d remade, %d skipped, or not all done", p.Count(Remade), p.Count(Skip))
	}
	for _, f := range [][2]string{
		{c.field(widget, "apiVersion"), "example.com/v2"},
		{c.field(inShop+"secrets/generated", "metadata", "ownerReferences"), "uid:new-w]"},
		{c.field(inShop+"secrets/generated", "data"), "b2xk"},
		{c.field(inShop+"secrets/token", "data"), "<nil>"},
		{c.field(inShop+"serviceaccounts/default", "imagePullSecrets"), "registry"},
		{c.field(pv, "spec", "claimRef"), "map[name:data namespace:shop]"},
		{c.field(claim, "spec", "volumeName"), "pv"},
		{c.field("/apis/batch/v1/namespaces/shop/jobs/running", "spec", "suspend"), "true"},
	} {
		if !strings.Contains(f[0], f[1]) {
			t.Errorf("got %s, want %s", f[0], f[1])
		}
	}
	c.writes = nil
	if p, err := c.undelete(t, before, "ns/shop"); err != nil || p.Changed || c.writes != nil || strings.Contains(c.String(), unfinished) {
		t.Errorf("a second run: %v, %v\n%s", err, c.writes, c)
	}
}

// Each write fails once, and so does the next one in the second run.
func TestAnInterruptedRunIsFinished(t *testing.T) {
	finishesAfterFailures(t, before)
	finishesAfterFailures(t, operated)
}

func finishesAfterFailures(t *testing.T, before string) {
	whole := afterDeletion(t)
	must.Get(whole.undelete(t, before, "ns/shop"))(t)
	for n := 1; n < len(whole.writes); n++ {
		c := afterDeletion(t)
		if before == operated {
			c.operate(t)
		}
		for _, c.failAt = range []int{n, n + 1} {
			if _, err := c.undelete(t, before, "ns/shop"); !strings.Contains(exitcode.HintOf(err), "the same command again") {
				t.Fatalf("write %d was refused: %v", c.failAt, err)
			}
		}
		c.failAt = 0
		if _, err := c.undelete(t, before, "ns/shop"); err != nil || c.String() != whole.String() {
			t.Fatalf("after write %d was refused: %v\n%s\nwant\n%s", n, err, c, whole)
		}
	}
}

func TestOneObjectBringsWhatItNeedsAndOwns(t *testing.T) {
	for target, want := range map[string]string{
		"widget/w":                "POST shop, POST widgets.example.com, POST generated, POST w, PATCH generated",
		"crd/widgets.example.com": "POST shop, POST widgets.example.com, POST generated, POST w, PATCH generated",
		"deploy/web":              "POST shop, POST web",
		"job/migration":           "POST shop, POST migration",
	} {
		c := afterDeletion(t)
		if _, err := c.undelete(t, before, target); err != nil || strings.Join(c.writes, ", ") != want || strings.Contains(c.String(), "suspend") {
			t.Errorf("%s: %v, %v\n%s", target, c.writes, err, c)
		}
	}
}

func TestWhichVolumeAClaimGets(t *testing.T) {
	with := func(from, to string) string { return strings.Replace(retained, from, to, 1) }
	for _, k := range []struct{ old, live, other, note string }{
		{retained, retained, "", "gets its volume pv back"},
		{retained, with("claimRef", "unknown"), "", "gets its volume pv back"},
		{retained, "", "", "gets its volume pv back"},
		{with("Retain", "Delete"), retained, "", "gets its volume pv back"},
		{with("Retain", "Delete"), "", "", "EMPTY: volume pv was deleted with its data"},
		{retained, with("Retain", "Delete"), "", "EMPTY: volume pv is being deleted"},
		{retained, with("name: data, uid: data", "name: theirs, uid: theirs"), "", "EMPTY: volume pv now belongs to the claim shop/theirs"},
		{retained, with("namespace: shop, name: data, uid: data", "namespace: x, name: data"), "", "EMPTY: volume pv now belongs to the claim x/data"},
		{retained, "spec: {local: {path: /other}}", "", "EMPTY: volume pv is now other storage"},
		{retained, "", "spec: {local: {path: /data}}", "EMPTY: the storage of volume pv now belongs to volume pv2"},
	} {
		c := afterDeletion(t)
		if delete(c.objects, pv); k.live != "" {
			c.put(t, pv, k.live)
		}
		if k.other != "" {
			c.put(t, pv+"2", k.other)
		}
		p := must.Get(c.undelete(t, strings.Replace(before, retained, k.old, 1), "pvc/data"))(t)
		got, empty := p.Steps[len(p.Steps)-1].Note, strings.HasPrefix(k.note, "EMPTY")
		if lost := p.Steps[len(p.Steps)-2]; lost.Action == Lost && strings.Contains(got, "EMPTY") {
			got = "EMPTY: " + lost.Note
		}
		reserved := c.field(pv, "spec", "claimRef") == "map[name:data namespace:shop]"
		if !strings.Contains(got, k.note) || reserved == empty || (c.field(claim, "spec", "volumeName") == "") != empty {
			t.Errorf("%+v: %s\n%s", k, got, c)
		}
	}
}

func TestALostBuiltInVolumeMayHaveCopies(t *testing.T) {
	for metadata, want := range map[string]bool{"": false, ", metadata: {name: pv, uid: pv, annotations: {local.path.provisioner/selected-node: w1}}": true} {
		c := afterDeletion(t)
		delete(c.objects, pv)
		p, err := c.undelete(t, strings.Replace(before, retained, strings.Replace(retained, "Retain", "Delete", 1)+metadata, 1), "pvc/data")
		if err != nil || strings.Contains(p.Steps[len(p.Steps)-1].Note, "docs/volumes.md") != want {
			t.Errorf("%q: %v, %+v", metadata, err, p)
		}
	}
}

// Each rule holds in its situation, and its mutant, which is told something else, breaks it.
func TestMutants(t *testing.T) {
	const theirs = "spec: {persistentVolumeReclaimPolicy: Retain, local: {path: /data}, claimRef: {namespace: shop, name: theirs, uid: theirs}}"
	untouched := func(c *cluster) bool { return c.writes == nil }
	for name, m := range map[string]struct {
		arrange    func(*cluster, *Options)
		holds      func(*cluster) bool
		live, past []string // what the mutant reads instead
	}{
		"another claim's volume is not taken": {
			func(c *cluster, _ *Options) { c.put(t, pv, theirs) },
			func(c *cluster) bool { return c.field(pv, "spec", "claimRef", "name") == "theirs" }, []string{"theirs", "data"}, nil,
		},
		"nor one that it has taken since the plan": {
			func(c *cluster, o *Options) {
				o.Confirm = func(*Plan) (bool, error) { c.put(t, pv, theirs); return true, nil }
			},
			func(c *cluster) bool {
				return c.field(pv, "spec", "claimRef", "name") == "theirs" && c.objects[claim] == nil
			},
			[]string{fmt.Sprint("put", len(retained)), fmt.Sprint("put", len(theirs))}, nil,
		},
		"an account with settings of its own is not changed": {
			func(c *cluster, _ *Options) {
				c.put(t, inShop+"serviceaccounts/default", "imagePullSecrets: [{name: new}]")
			},
			func(c *cluster) bool {
				return strings.Contains(c.field(inShop+"serviceaccounts/default", "imagePullSecrets"), "new")
			},
			[]string{"imagePullSecrets", "other"}, nil,
		},
		"a finished Job does not come back": {
			func(*cluster, *Options) {},
			func(c *cluster) bool { return !slices.Contains(c.writes, "POST migration") }, nil, []string{"conditions", "other"},
		},
		"a pod that runs once does not": {
			func(*cluster, *Options) {},
			func(c *cluster) bool { return !slices.Contains(c.writes, "POST once") }, nil, []string{"Never", "Always"},
		},
		"an owner has its new UID": {
			func(*cluster, *Options) {},
			func(c *cluster) bool {
				return strings.Contains(c.field(claim, "metadata", "ownerReferences"), "uid:new-db")
			}, []string{"new-db", "db"}, nil,
		},
		"another cluster's backup is refused": {
			func(c *cluster, _ *Options) { c.put(t, "/api/v1/namespaces/kube-system", "metadata: {uid: foreign}") },
			untouched, []string{"foreign", "kube-system"}, nil,
		},
		"nothing is written into a namespace that is being deleted": {
			func(c *cluster, _ *Options) {
				c.put(t, "/api/v1/namespaces/shop", "metadata: {deletionTimestamp: '2026-01-01T00:00:00Z'}")
			},
			untouched, []string{"deletionTimestamp", "other"}, nil,
		},
	} {
		for _, mutant := range []bool{false, true} {
			c, lines := afterDeletion(t), before
			if mutant {
				c.lie, lines = strings.NewReplacer(m.live...), strings.NewReplacer(m.past...).Replace(before)
			}
			_, err := c.undelete(t, lines, "ns/shop", func(s *session) { m.arrange(c, &s.Options) })
			if m.holds(c) == mutant {
				t.Errorf("%s: as a mutant: %v, holds: %[2]v (%v)", name, mutant, err)
			}
		}
	}
}

func TestNothingIsOverwritten(t *testing.T) {
	c := afterDeletion(t)
	c.put(t, claim, "spec: {volumeName: fresh}")
	c.after = func(write string) {
		if write == "POST shop" { // after the plan
			c.put(t, inShop+"configmaps/settings", "data: {colour: new}")
			c.put(t, inShop+"secrets/generated", "data: {password: bmV3}")
		}
	}
	p, err := c.undelete(t, before, "ns/shop")
	if err != nil || slices.ContainsFunc(c.writes, func(w string) bool {
		return slices.Contains([]string{"settings", "generated", "data", "pv"}, strings.Fields(w)[1])
	}) {
		t.Fatalf("%v, %v", c.writes, err)
	}
	if !slices.ContainsFunc(p.Steps, func(s *Step) bool { return s.Action == Keep && strings.Contains(s.Note, "old volume pv") }) {
		t.Error("the plan does not say where the old data is")
	}
}

func TestAnOwnerThatIsGoneIsNotNamed(t *testing.T) {
	for _, lines := range []string{before, strings.Replace(before, "Secret w", "Secret gone", 1)} {
		c := afterDeletion(t)
		_, err := c.undelete(t, lines, "ns/shop", func(o *session) { o.Without = []stored.Selector{{Type: "widget"}} })
		if got := c.field(inShop+"secrets/generated", "metadata"); err != nil || c.objects[widget] != nil || strings.Contains(got, "owner") || !strings.Contains(got, "uid") {
			t.Errorf("%s (%v)", got, err)
		}
	}
}

func TestAVersionThatNeedsAWebhookIsLost(t *testing.T) {
	c := afterDeletion(t)
	p, err := c.undelete(t, strings.Replace(before, "spec: {versions", "spec: {conversion: {strategy: Webhook}, versions", 1), "ns/shop")
	if err != nil || p.Count(Lost) != 1 || c.objects[widget] != nil {
		t.Errorf("%v\n%s", err, c)
	}
}

// ends lets a deletion end when the user has been told of it.
type ends func()

func (e ends) Write(p []byte) (int, error) { e(); return len(p), nil }

func TestItWaitsForTheDeletionToEnd(t *testing.T) {
	for at, content := range map[string]string{
		"/api/v1/namespaces/shop":    "metadata: {deletionTimestamp: '2026-01-01T00:00:00Z'}",
		inShop + "secrets/generated": "metadata: {ownerReferences: [{uid: w}]}",
	} {
		c := afterDeletion(t)
		c.put(t, at, content)
		if _, err := c.undelete(t, before, "ns/shop"); exitcode.Of(err) != exitcode.Refused || c.writes != nil {
			t.Errorf("%s, without waiting: %v, %v", at, c.writes, err)
		}
		_, err := c.undelete(t, before, "ns/shop", func(o *session) { o.Wait, o.Progress = time.Hour, ends(func() { delete(c.objects, at) }) })
		if err != nil || !slices.Contains(c.writes, "POST "+path.Base(at)) {
			t.Errorf("%s: %v, %v", at, c.writes, err)
		}
	}
}

func TestAVolumeReturnsToAClaimThatStillExists(t *testing.T) {
	c := afterDeletion(t)
	delete(c.objects, pv)
	c.put(t, claim, "metadata: {uid: data}")
	if _, err := c.undelete(t, before, "pv/pv"); err != nil || c.field(pv, "spec", "claimRef", "uid") != "data" {
		t.Errorf("%v\n%s", err, c)
	}
}

func TestItSaysHowToSaveAVolumeInTime(t *testing.T) {
	c := afterDeletion(t)
	c.put(t, pv, strings.Replace(retained, "Retain", "Delete", 1))
	c.put(t, claim, "metadata: {deletionTimestamp: '2026-01-01T00:00:00Z'}")
	var said strings.Builder
	_, err := c.undelete(t, before, "pvc/data", func(s *session) { s.Progress = &said })
	if !strings.Contains(said.String(), "kubectl patch pv pv -p") || !strings.HasPrefix(exitcode.HintOf(err), "data is about to be deleted") {
		t.Errorf("%s\n%s", &said, exitcode.HintOf(err))
	}
}

func TestADoubtfulPastIsRefused(t *testing.T) {
	c := afterDeletion(t)
	_, err := c.undelete(t, before, "ns/shop", func(s *session) { s.found.Doubt = errors.New("the bucket is down") })
	if exitcode.Of(err) != exitcode.Refused || !strings.Contains(err.Error(), "the bucket is down") || c.writes != nil {
		t.Errorf("%v, %v", c.writes, err)
	}
}

// That happens once, before the first write or a refusal, and its failure stops nothing.
func TestWhatOnlyEtcdHasIsSavedFirst(t *testing.T) {
	for _, ending := range []bool{false, true} {
		c, saved := afterDeletion(t), 0
		if ending {
			c.put(t, "/api/v1/namespaces/shop", "metadata: {deletionTimestamp: '2026-01-01T00:00:00Z'}")
		}
		_, err := c.undelete(t, before, "ns/shop", func(s *session) {
			s.found.Fleeting, s.Preserve = true, func(context.Context) error { saved += 1 + len(c.writes); return errors.New("no destination") }
		})
		if saved != 1 || (err != nil) != ending {
			t.Errorf("still being deleted: %v; saved: %d; %v", ending, saved, err)
		}
	}
}
