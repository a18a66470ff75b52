package applier

import (
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/hactl/hactl/internal/addons"
)

func TestAfter(t *testing.T) {
	began := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	for _, c := range []struct {
		last, found addons.State
		later       time.Duration
		want        addons.State
	}{
		{addons.Progressing, addons.Progressing, patience, addons.Progressing},
		{addons.Progressing, addons.Progressing, patience + time.Second, addons.Degraded},
		{addons.Removing, addons.Removing, time.Hour, addons.Degraded},
		{addons.Degraded, addons.Progressing, time.Second, addons.Degraded},
		{addons.Degraded, addons.Ready, time.Second, addons.Ready},
		{addons.Waiting, addons.Waiting, time.Hour, addons.Waiting},
		{addons.Waiting, addons.Progressing, time.Hour, addons.Progressing},
		{addons.Ready, addons.Progressing, time.Hour, addons.Progressing},
	} {
		got := after(addons.Status{State: c.last, Since: began}, addons.Status{State: c.found}, began.Add(c.later))
		if got.State != c.want || got.Since.Equal(began) != (c.want == c.last) {
			t.Errorf("%+v: %+v", c, got)
		}
	}
}

func TestOnlyAWorkloadWithoutPodsIsAnOutage(t *testing.T) {
	for name, c := range map[string]struct {
		kind   string
		status map[string]any
		want   bool
	}{
		"a node is down":  {"DaemonSet", map[string]any{"desiredNumberScheduled": int64(3), "numberAvailable": int64(2)}, false},
		"all pods crash":  {"DaemonSet", map[string]any{"desiredNumberScheduled": int64(3)}, true},
		"a roll-out":      {"Deployment", map[string]any{"replicas": int64(3), "availableReplicas": int64(1)}, false},
		"no image":        {"Deployment", map[string]any{"replicas": int64(2)}, true},
		"it runs no pods": {"ControllerRevision", nil, false},
	} {
		it := &item{Ref: addons.Ref{Group: "apps", Kind: c.kind}, live: &unstructured.Unstructured{Object: map[string]any{"status": c.status}}}
		if noPodAvailable(it) != c.want {
			t.Errorf("%s: want %v", name, c.want)
		}
	}
}
