//go:build e2e

package applier

import (
	"bytes"
	"context"
	"crypto/rand"
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/namespace"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/hactl/hactl/internal/addons"
	"github.com/hactl/hactl/internal/base/logging"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/test/apiserver"
	"github.com/hactl/hactl/test/must"
)

// server is a real kube-apiserver without controllers: no pod runs, and no finalizer is removed.
type server struct {
	etcd       *clientv3.Client
	bin        string
	kubeconfig string
	kube       client.Client
}

func startServer(t *testing.T) *server {
	started := apiserver.Start(t, "--enable-priority-and-fairness=false")
	s := &server{etcd: started.Etcd.Client(), bin: started.Bin, kubeconfig: started.Kubeconfig}
	api := must.Get(Connect(s.kubeconfig))(t)
	t.Cleanup(api.Close)
	s.kube = must.Get(api.client(t.Context(), func(*http.Request) error { return nil }))(t)
	return s
}

// world is one test's namespace, and its own store. In manifests NS stands for the namespace's name.
type world struct {
	*testing.T
	*server
	ns    string
	kv    *clientv3.Client
	store *addons.Store
	*Applier
	lease *term

	mu     sync.Mutex
	events []string
}

// term is a lease that a test ends.
type term struct {
	token int64
	ended atomic.Bool
}

func (l *term) Token() int64 { return l.token }
func (l *term) Valid() bool  { return !l.ended.Load() }

func (s *server) world(t *testing.T, mutate func(*rules)) *world {
	w := &world{T: t, server: s, ns: "t" + strings.ToLower(rand.Text()[:10]), kv: clientv3.NewCtxClient(context.Background())}
	w.kv.KV = namespace.NewKV(s.etcd.KV, "/"+w.ns)
	w.store = must.Get(addons.NewStore(w.kv, bytes.Repeat([]byte{1}, 32)))(t)
	w.Applier = &Applier{
		Store: w.store, Kubeconfig: s.kubeconfig, Logger: logging.Discard(), mutate: mutate,
		Entered:  func(name string, s addons.Status) { w.note(name, s.State) },
		Repaired: func(name string, repairs []addons.Repair) { w.note(name, "repaired", repairs) },
	}
	w.elect()
	w.create("{apiVersion: v1, kind: Namespace, metadata: {name: NS}}")
	return w
}

func (w *world) note(what ...any) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.events = append(w.events, strings.ReplaceAll(strings.TrimSpace(fmt.Sprintln(what...)), w.ns, "NS"))
}

// elect ends the lease, and begins the next.
func (w *world) elect() {
	if w.lease != nil {
		w.lease.ended.Store(true)
	}
	w.lease = &term{token: must.Get(w.kv.Put(w.Context(), layout.KeyAddonsLease+"term", ""))(w.T).Header.Revision}
}

func (w *world) objects(manifests ...string) (objects []*unstructured.Unstructured) {
	w.Helper()
	for _, m := range manifests {
		objects = append(objects, object(w.T, strings.ReplaceAll(m, "NS", w.ns)))
	}
	return objects
}

func configMap(name, value string) string {
	return fmt.Sprintf("{apiVersion: v1, kind: ConfigMap, metadata: {name: %s, namespace: NS}, data: {k: %q}}", name, value)
}

func deployment(replicas int, app string) string {
	return fmt.Sprintf(`{apiVersion: apps/v1, kind: Deployment, metadata: {name: web, namespace: NS}, spec: {replicas: %d,
  selector: {matchLabels: {app: %[2]s}}, template: {metadata: {labels: {app: %[2]s}}, spec: {containers: [{name: c, image: i}]}}}}`, replicas, app)
}

const (
	invalid = "{apiVersion: v1, kind: ConfigMap, metadata: {name: bad, namespace: NS}, data: {'no key': v}}"
	claim   = "{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: data, namespace: NS}, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}"
	crd     = `{apiVersion: apiextensions.k8s.io/v1, kind: CustomResourceDefinition, metadata: {name: widgets.NS.test}, spec: {group: NS.test, scope: Namespaced,
  names: {kind: Widget, plural: widgets}, versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object}}}]}}`
	widget = "{apiVersion: NS.test/v1, kind: Widget, metadata: {name: w, namespace: NS}}"
)

func (w *world) create(manifest string) {
	w.Helper()
	must.Do(w.T, w.kube.Create(w.Context(), w.objects(manifest)[0], client.FieldOwner("kubectl-create")))
}

func (w *world) patch(manifest, patch string) {
	w.Helper()
	must.Do(w.T, w.kube.Patch(w.Context(), w.objects(manifest)[0], client.RawPatch(types.MergePatchType, []byte(patch)), client.FieldOwner("kubectl-edit")))
}

// setStatus does what a controller would.
func (w *world) setStatus(manifest, status string) {
	w.Helper()
	o := w.live(manifest)
	o.Object["status"] = w.objects(status)[0].Object
	must.Do(w.T, w.kube.Status().Update(w.Context(), o))
}

// live returns the object that a manifest names; nil if it is gone or being deleted.
func (w *world) live(manifest string) *unstructured.Unstructured {
	w.Helper()
	o := must.Get(get(w.Context(), w.kube, addons.RefOf(w.objects(manifest)[0])))(w.T)
	if o != nil && o.GetDeletionTimestamp() != nil {
		return nil
	}
	return o
}

// configMaps returns "a=1 b=2" for those in the namespace.
func (w *world) configMaps() string {
	list := &unstructured.UnstructuredList{Object: map[string]any{"apiVersion": "v1", "kind": "ConfigMapList"}}
	must.Do(w.T, w.kube.List(w.Context(), list, client.InNamespace(w.ns)))
	var all []string
	for _, o := range list.Items {
		all = append(all, o.GetName()+"="+text(&o, "data", "k"))
	}
	slices.Sort(all)
	return strings.Join(all, " ")
}

func (w *world) want(name string, manifests ...string) { w.Helper(); w.wantAs(name, nil, manifests...) }

// wantAs stores the next generation; without manifests it keeps the objects.
func (w *world) wantAs(name string, change func(*addons.Spec), manifests ...string) {
	w.Helper()
	must.Get(w.store.Update(w.Context(), name, w.objects(manifests...), func(s *addons.Spec) error {
		if change != nil {
			change(s)
		}
		return nil
	}))(w.T)
}

func removed(s *addons.Spec) { s.Removed = true }

func (w *world) try(name string) (addons.Status, error) {
	s, _, err := w.once(w.Context(), w.lease, must.Get(w.store.Get(w.Context(), name))(w.T), map[addons.Ref]string{})
	return s, err
}

func (w *world) pass(name string) addons.Status { w.Helper(); return must.Get(w.try(name))(w.T) }

// expect makes a pass that must end in a state, with a message that has the words.
func (w *world) expect(name string, state addons.State, words ...string) addons.Status {
	w.Helper()
	s := w.pass(name)
	if s.State != state || slices.ContainsFunc(words, func(word string) bool { return !strings.Contains(s.Message, word) }) {
		w.Fatalf("%s is %s (%s), want %s %q", name, s.State, s.Message, state, words)
	}
	return s
}

func (w *world) equal(what string, got, want any) {
	w.Helper()
	if g := strings.ReplaceAll(fmt.Sprint(got), w.ns, "NS"); g != fmt.Sprint(want) {
		w.Errorf("%s: %s, want %v", what, g, want)
	}
}

// writes records the requests that change something from now on.
func (w *world) writes() *[]string {
	var sent []string
	w.sends = func(req *http.Request) error {
		if isWrite(req) {
			sent = append(sent, req.Method+" "+filepath.Base(filepath.Dir(req.URL.Path)))
		}
		return nil
	}
	return &sent
}

func isWrite(req *http.Request) bool {
	return req.Method != http.MethodGet && !req.URL.Query().Has("dryRun")
}
