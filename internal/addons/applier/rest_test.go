package applier

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/hactl/hactl/internal/addons"
	"github.com/hactl/hactl/test/must"
)

func TestAnOverloadedMachineMakesFewerPasses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, c := range []struct {
			ready            bool
			overloaded, want time.Duration
		}{
			{true, 0, 30 * time.Second},
			{true, 45 * time.Second, time.Minute},
			{true, time.Hour, 5 * time.Minute},
			{false, 0, 2 * time.Second},
			{false, time.Hour, 10 * time.Second},
		} {
			began := time.Now()
			a := &Applier{Overloaded: func() bool { return time.Since(began) < c.overloaded }}
			if a.rest(t.Context(), 2*time.Second, time.Second, c.ready); time.Since(began) != c.want {
				t.Errorf("%+v: the pause was %v", c, time.Since(began))
			}
		}
	})
}

// availableLater is a cluster whose objects become available at some time.
type availableLater struct {
	occupied
	at time.Time
}

func (c availableLater) Get(_ context.Context, _ client.ObjectKey, o client.Object, _ ...client.GetOption) error {
	if time.Now().Before(c.at) {
		return nil
	}
	available := []any{map[string]any{"type": "Available", "status": "True"}}
	return unstructured.SetNestedSlice(o.(*unstructured.Unstructured).Object, available, "status", "conditions")
}

func TestAPauseEndsWhenTheAwaitedObjectIsReady(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const pause = 10 * time.Second
		for available, want := range map[time.Duration]time.Duration{
			2 * time.Second: 2 * time.Second,
			time.Hour:       pause,
			0:               pause, // the add-on waits for something else
		} {
			began, ref := time.Now(), addons.Ref{Group: "apiregistration.k8s.io", Kind: "APIService", Name: "metrics"}
			p := &pass{kube: availableLater{occupied{served: kindOf(ref).WithVersion("v1")}, began.Add(available)}}
			live := must.Get(get(t.Context(), p.kube, ref))(t)
			p.awaitReady(t.Context(), []*item{{Ref: ref, live: live}}, began.Add(pause))
			if got := time.Since(began); got != want {
				t.Errorf("available after %v: the pause was %v, want %v", available, got, want)
			}
		}
	})
}
