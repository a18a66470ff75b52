package podhold

import (
	"bytes"
	"context"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/protobuf/encoding/protowire"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"

	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/kube/stored"
	"github.com/hactl/hactl/test/etcdtest"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/mutant"
	"github.com/hactl/hactl/test/storedtest"
)

func TestMain(m *testing.M) { etcdtest.VerifyTestMain(m) }

const pods, dbKey = "/registry/pods/", storedtest.DatabaseKey

func ownedBy(p *corev1.Pod, version, kind string) {
	p.OwnerReferences[0].APIVersion, p.OwnerReferences[0].Kind = version, kind
}

func TestWhichPodsAreHeld(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*corev1.Pod)
		class  string // empty: it is not held
	}{
		"a StatefulSet's":             {func(*corev1.Pod) {}, Class},
		"the same without a claim":    {func(p *corev1.Pod) { p.Spec.Volumes = nil }, Class},
		"with its own class":          {func(p *corev1.Pod) { p.Spec.RuntimeClassName = new("kata.v2") }, Class + ".kata.v2"},
		"a Deployment's with a claim": {func(p *corev1.Pod) { ownedBy(p, "apps/v1", "ReplicaSet") }, Class},
		"a Deployment's without":      {func(p *corev1.Pod) { ownedBy(p, "apps/v1", "ReplicaSet"); p.Spec.Volumes = nil }, ""},
		"named by an operator":        {func(p *corev1.Pod) { ownedBy(p, "example.com/v1", "Broker"); p.Spec.Volumes, p.GenerateName = nil, "" }, Class},
		"without a node":              {func(p *corev1.Pod) { p.Spec.NodeName = "" }, ""},
		"finished":                    {func(p *corev1.Pod) { p.Status.Phase = corev1.PodSucceeded }, ""},
		"terminating":                 {func(p *corev1.Pod) { p.DeletionTimestamp = new(metav1.Now()) }, ""},
	} {
		p := storedtest.DatabasePod("old")
		c.change(p)
		value := storedtest.Value(t, p)
		writes := Writes(pods, "shop/db-0", value)
		held, _ := stored.Pod(writes[dbKey])
		if _, marked := writes[layout.KeyHeldPods+"shop/db-0"]; classOf(held) != c.class || marked != (c.class != "") {
			t.Errorf("%s: it has the class %q, and a marker: %v", name, classOf(held), marked)
		}
		if free, _ := released(writes[dbKey]); c.class != "" && !bytes.Equal(free, value) {
			t.Errorf("%s: the release gives %q, want %q", name, free, value)
		}
	}
	value := storedtest.Value(t, storedtest.DatabasePod("old"))
	for _, other := range [][]byte{nil, []byte("k8s:enc:aescbc:v1:"), value[:len(value)/2], storedtest.Value(t, &corev1.ConfigMap{})} {
		if writes := Writes(pods, "shop/db-0", other); writes != nil {
			t.Errorf("%q becomes %q", other, writes)
		}
	}
}

func TestFieldsOfLaterReleasesStay(t *testing.T) {
	field := func(number protowire.Number, content []byte) []byte {
		return protowire.AppendBytes(protowire.AppendTag(nil, number, protowire.BytesType), content)
	}
	p := storedtest.DatabasePod("old")
	spec := append(must.Get(p.Spec.Marshal())(t), field(999, []byte("later"))...)
	envelope := runtime.Unknown{APIVersion: "v1", Kind: "Pod", Raw: field(2, spec)}
	value := append([]byte("k8s\x00"), must.Get(envelope.Marshal())(t)...)
	if free, _ := released(Writes(pods, "shop/db-0", value)[dbKey]); !bytes.Equal(free, value) {
		t.Errorf("got %q, want %q", free, value)
	}
}

// runs returns a node that runs pods, each given as NAMESPACE/NAME/UID.
func runs(pods ...string) Node {
	n := Node{Answered: true}
	for _, p := range pods {
		words := strings.Split(p, "/")
		n.Running = append(n.Running, corev1.Pod{Namespace: words[0], Name: words[1], UID: types.UID(words[2])})
	}
	return n
}

func TestWhenAHeldPodMayStart(t *testing.T) {
	db, web := storedtest.DatabasePod("old"), storedtest.DatabasePod("old")
	web.Name, web.GenerateName, web.Labels = "web-v1-a", "web-v1-", map[string]string{"pod-template-hash": "v1"}
	for name, c := range map[string]struct {
		pod    *corev1.Pod
		w1, w2 Node
		waits  string
	}{
		"it runs":                            {db, runs("shop/db-0/old"), Node{}, ""},
		"nothing runs":                       {db, runs(), runs(), ""},
		"its successor runs beside it":       {db, runs("shop/db-0/new"), runs(), "w1 still runs"},
		"its successor runs elsewhere":       {db, runs(), runs("shop/db-0/new"), "w2 still runs"},
		"a lost node tells of its successor": {db, runs(), Node{Lost: true, Answered: true, Running: runs("shop/db-0/new").Running}, "w2 still runs"},
		"others run":                         {db, runs("shop/db-1/a", "other/db-0/b"), runs("shop/cache-0/c"), ""},
		"its node is silent":                 {db, Node{}, runs(), "w1 has not said"},
		"its node is lost, and may return":   {db, Node{Lost: true}, runs(), "w1 has not said"},
		"another node is silent":             {db, runs(), Node{}, "w2 has not said"},
		"another node is lost":               {db, runs(), Node{Lost: true}, ""},
		"a later rollout's pod runs":         {web, runs("shop/web-v2-b/new"), runs(), "web-v2-b"},
		"a known replica runs":               {web, runs("shop/web-v1-c/a"), runs(), ""},
	} {
		cluster := Cluster{Nodes: map[string]Node{"w1": c.w1, "w2": c.w2}, Pods: map[string]bool{"shop/db-0": true, "shop/db-1": true, "shop/web-v1-c": true}}
		if why := cluster.Waits(c.pod); !strings.Contains(why, c.waits) || (why == "") != (c.waits == "") {
			t.Errorf("%s: %q, want %q", name, why, c.waits)
		}
	}
}

// racing lets another writer come between the next read and its transaction.
type racing struct {
	clientv3.KV
	before func()
}

func (r *racing) Txn(ctx context.Context) clientv3.Txn {
	if before := r.before; before != nil {
		r.before = nil
		before()
	}
	return r.KV.Txn(ctx)
}

func TestTheStoreOverwritesNoChange(t *testing.T) {
	ctx, client := t.Context(), etcdtest.Shared(t).Client()
	kv := &racing{KV: client}
	s := Store{KV: kv, Pods: pods}
	read := func() *corev1.Pod {
		p, _ := stored.Pod(must.Get(client.Get(ctx, dbKey))(t).Kvs[0].Value)
		return p
	}
	write := func(p *corev1.Pod, message string) {
		p.Status.Message = message
		must.Get(client.Put(ctx, dbKey, string(storedtest.Value(t, p))))(t)
	}
	write(storedtest.DatabasePod("old"), "")
	kv.before = func() { write(read(), "during the hold") }
	must.Do(t, s.HoldAll(ctx))
	must.Do(t, s.HoldAll(ctx)) // as the next master does
	held := must.Get(s.Held(ctx))(t)
	if len(held) != 1 || classOf(held[0]) != Class || held[0].Status.Message != "during the hold" {
		t.Fatalf("held: %v", held)
	}
	kv.before = func() { write(read(), "during the release") }
	must.Do(t, s.Release(ctx, held[0]))
	if p := read(); p.Spec.RuntimeClassName != nil || p.Status.Message != "during the release" || len(must.Get(s.names(ctx, layout.KeyHeldPods))(t)) > 0 {
		t.Fatalf("released: %v", p)
	}

	must.Do(t, s.HoldAll(ctx))
	kv.before = func() { must.Get(client.Delete(ctx, dbKey))(t) }
	must.Do(t, s.Release(ctx, held[0]))
	held = must.Get(s.Held(ctx))(t)
	if left := must.Get(s.names(ctx, "/"))(t); len(held)+len(left) > 0 {
		t.Errorf("a deleted pod has left %v", left)
	}
}

func TestNoPodStaysHeldForEver(t *testing.T) {
	ctx, client := t.Context(), etcdtest.Shared(t).Client()
	s, p := Store{KV: client, Pods: pods}, storedtest.DatabasePod("old")
	put := func(key string, value []byte) { must.Get(client.Put(ctx, key, string(value)))(t) }
	want := func(when string, held int, class string) {
		t.Helper()
		got := must.Get(s.Held(ctx))(t)
		if now, _ := stored.Pod(must.Get(client.Get(ctx, dbKey))(t).Kvs[0].Value); len(got) != held || classOf(now) != class {
			t.Fatalf("%s: %d pods are known to be held, and the class is %q", when, len(got), classOf(now))
		}
	}

	p.Spec.RuntimeClassName = new(Class + ".kata")
	put(dbKey, storedtest.Value(t, p))
	must.Do(t, s.HoldAll(ctx))
	want("a second restore has kept the pod without its marker", 1, Class+".kata")

	p.DeletionTimestamp = new(metav1.Now())
	put(dbKey, storedtest.Value(t, p))
	want("the pod was evicted from a lost node", 0, "kata")

	put(dbKey, storedtest.Value(t, storedtest.DatabasePod("old")))
	put(pods+"shop/newer", []byte("k8s:enc:aescbc:v1:"))
	must.Do(t, s.HoldAll(ctx))
	want("the API servers have begun to encrypt pods", 0, "")
}

var mutants = mutant.Set{
	"only the pod's own node counts": mutant.New("kube/podhold/wait.go", "node := c.Nodes[name]", "node := own", "kube/podhold", "TestWhenAHeldPodMayStart"),
	"a lost node's pods are released": mutant.New("kube/podhold/wait.go", "if !own.Answered {", "if !own.Answered && !own.Lost {",
		"kube/podhold", "TestWhenAHeldPodMayStart"),
	"a silent node is empty": mutant.New("kube/podhold/wait.go", "!node.Answered && !node.Lost", "false", "kube/podhold", "TestWhenAHeldPodMayStart"),
	"one master's deafness counts": mutant.New("kube/podhold/store.go", "if len(kv.Value) > 0 {", "if false {",
		"agent/kubetasks", "TestHeldPodsAreReleasedAfterTheirSuccessors"),
	"a kept pod lacks its marker": mutant.New("kube/podhold/hold.go", "return map[string][]byte{layout.KeyHeldPods + name: {}}", "return nil",
		"kube/podhold", "TestNoPodStaysHeldForEver"),
	"a change is overwritten": mutant.New("kube/podhold/store.go", `"=", revision)`, `">", revision*0-1)`,
		"kube/podhold", "TestTheStoreOverwritesNoChange"),
}

// TestMutantsAreCaught, with the tag faults, builds and runs them.
func TestMutantsFitTheSource(t *testing.T) { mutants.Fit(t) }
