package applier

import (
	"context"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/yaml"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/hactl/hactl/internal/addons"
)

var widgetKind = schema.GroupVersionKind{Group: "shop.test", Version: "v1", Kind: "Widget"}

// withWidgets is a cluster whose definition of widgets has this version.
type withWidgets struct {
	client.Client
	version string
}

func (withWidgets) RESTMapper() meta.RESTMapper {
	crd := schema.GroupVersionKind{Group: "apiextensions.k8s.io", Version: "v1", Kind: "CustomResourceDefinition"}
	mapper := meta.NewDefaultRESTMapper([]schema.GroupVersion{widgetKind.GroupVersion(), crd.GroupVersion()})
	mapper.Add(widgetKind, meta.RESTScopeRoot)
	mapper.Add(crd, meta.RESTScopeRoot)
	return mapper
}

func (c withWidgets) Get(_ context.Context, key client.ObjectKey, o client.Object, _ ...client.GetOption) error {
	if key.Name != "widgets.shop.test" {
		return &meta.NoKindMatchError{}
	}
	return yaml.Unmarshal([]byte("{spec: {versions: ["+c.version+"]}}"), &o.(*unstructured.Unstructured).Object)
}

func TestANewCustomResourceWaitsForItsController(t *testing.T) {
	const withStatus = "{subresources: {status: {}}}"
	for _, c := range []struct {
		version, status string
		age             time.Duration
		want            addons.State
	}{
		{withStatus, "{}", 0, addons.Progressing},
		{withStatus, "{phase: Starting}", 0, addons.Progressing},
		{withStatus, "{conditions: [{type: Ready, status: 'True'}]}", 0, addons.Ready},
		{withStatus, "{conditions: [{type: Ready, status: 'False'}]}", time.Hour, addons.Progressing},
		{withStatus, "{}", time.Hour, addons.Ready},
		{"{}", "{}", 0, addons.Ready},
	} {
		o := object(t, "{status: "+c.status+"}")
		o.SetGroupVersionKind(widgetKind)
		o.SetCreationTimestamp(metav1.NewTime(time.Now().Add(-c.age)))
		p := &pass{Record: addons.Record{Spec: addons.Spec{Enabled: true}}, kube: withWidgets{version: c.version}}
		if s, err := p.status(t.Context(), []*item{{Ref: addons.RefOf(o), want: o, live: o}}, nil); err != nil || s.State != c.want {
			t.Errorf("%+v: %+v, %v", c, s, err)
		}
	}
}
