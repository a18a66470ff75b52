package applier

import (
	"context"
	"errors"
	"testing"

	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/yaml"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/hactl/hactl/internal/addons"
	"github.com/hactl/hactl/test/must"
)

// object returns the object in a manifest.
func object(t *testing.T, manifest string) *unstructured.Unstructured {
	t.Helper()
	o := &unstructured.Unstructured{}
	must.Do(t, yaml.Unmarshal([]byte(manifest), &o.Object))
	return o
}

// occupied is a cluster that serves one version of one kind, in which every object exists and has no label.
type occupied struct {
	client.Client
	served schema.GroupVersionKind
}

func (c occupied) RESTMapper() meta.RESTMapper {
	m := meta.NewDefaultRESTMapper([]schema.GroupVersion{c.served.GroupVersion()})
	m.Add(c.served, meta.RESTScopeRoot)
	return m
}

func (occupied) Get(context.Context, client.ObjectKey, client.Object, ...client.GetOption) error {
	return nil
}

func TestAnObjectThatExists(t *testing.T) {
	for _, c := range []struct {
		manifest string
		adopt    bool
		want     string
	}{
		{"{apiVersion: v1, kind: ConfigMap}", false, "refused"},
		{"{apiVersion: shop.test/v2, kind: Widget}", false, "refused"}, // only v1 is served so far
		{"{apiVersion: v1, kind: ConfigMap}", true, "replaced"},
		{"{apiVersion: v1, kind: Secret}", true, "merged"},
		{"{apiVersion: v1, kind: PersistentVolume}", true, "merged"},
		{"{apiVersion: v1, kind: Namespace, metadata: {labels: {a: b}}}", true, "merged"},
		{"{apiVersion: v1, kind: Namespace}", true, "shared"},
	} {
		o := object(t, c.manifest)
		it := &item{Ref: addons.RefOf(o), want: prepare(o, "x")}
		p := &pass{Record: addons.Record{Name: "x", Spec: addons.Spec{Adopt: c.adopt}}, kube: occupied{served: kindOf(it.Ref).WithVersion("v1")}}
		got := "merged"
		switch err := p.read(t.Context(), it); {
		case errors.As(err, new(ownershipError)):
			got = "refused"
		case err != nil:
			t.Fatal(err)
		case it.live == nil:
			got = "overlooked"
		case it.shared:
			got = "shared"
		case it.cleanup().FieldManagers != nil:
			got = "replaced"
		}
		if got != c.want {
			t.Errorf("%s (adopt: %v) is %s, want %s", c.manifest, c.adopt, got, c.want)
		}
	}
}

func TestAnExpiringJobRunsOnceInAGeneration(t *testing.T) {
	job := &item{Ref: addons.Ref{Group: "batch", Kind: "Job", Name: "j"}, err: errors.New("refused")}
	job.want = &unstructured.Unstructured{Object: map[string]any{"spec": map[string]any{"ttlSecondsAfterFinished": int64(0)}}}
	p := &pass{Record: addons.Record{Generation: 1}} // which is never applied without errors
	if p.noteStart(job) || p.finished(job) {
		t.Error("it has finished, but was never created")
	}
	if job.err = nil; !p.noteStart(job) || !p.finished(job) {
		t.Error("it would run again")
	}
	if p.Generation++; p.finished(job) {
		t.Error("it would not run in the next generation")
	}
}
