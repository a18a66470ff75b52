package applier

import (
	"context"
	"strings"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/hactl/hactl/internal/addons"
)

func TestAfter(t *testing.T) {
	began := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	for _, c := range []struct {
		last, found addons.State
		later       time.Duration
		want        addons.State
	}{
		{addons.Progressing, addons.Progressing, progressDeadline, addons.Progressing},
		{addons.Progressing, addons.Progressing, progressDeadline + time.Second, addons.Degraded},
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

func TestReadiness(t *testing.T) {
	const onDelete = "spec: {replicas: 2, updateStrategy: {type: OnDelete}}"
	for _, c := range []struct{ apiVersion, kind, fields, want string }{
		{"batch/v1", "Job", "status: {startTime: '2026-01-01T00:00:00Z', active: 1}", "not completed"},
		{"batch/v1", "Job", "status: {conditions: [{type: Failed, status: 'True'}]}", "has failed"},
		{"batch/v1", "Job", "status: {conditions: [{type: Complete, status: 'True'}]}", ""},
		{"batch/v1", "Job", "spec: {suspend: true}", ""},
		{"v1", "Pod", "status: {phase: Failed}", "has failed"},
		{"v1", "Pod", "status: {phase: Succeeded}", ""},
		{"apps/v1", "StatefulSet", onDelete + ", status: {observedGeneration: 2, replicas: 2}", "0 of 2 pods"},
		{"apps/v1", "StatefulSet", onDelete + ", status: {observedGeneration: 1, availableReplicas: 2}", "not seen it"},
		{"apps/v1", "StatefulSet", onDelete + ", status: {observedGeneration: 2, availableReplicas: 2}", ""},
		{"apps/v1", "DaemonSet", onDelete + ", status: {observedGeneration: 2, desiredNumberScheduled: 3, numberAvailable: 3}", ""},
		{"apps/v1", "DaemonSet", onDelete + ", status: {observedGeneration: 2, desiredNumberScheduled: 3, numberAvailable: 2}", "2 of 3 pods"},
		{"apps/v1", "DaemonSet", "status: {observedGeneration: 2, desiredNumberScheduled: 3, currentNumberScheduled: 3, numberAvailable: 3}", "Updated: 0/3"},
		{"apps/v1", "Deployment", "spec: {replicas: 2, paused: true}, status: {observedGeneration: 2, replicas: 2, availableReplicas: 2}", ""},
		{"apps/v1", "Deployment", "spec: {replicas: 2}, status: {observedGeneration: 2, replicas: 2, availableReplicas: 2}", "Updated: 0/2"},
		{"v1", "ReplicationController", "spec: {replicas: 1}, status: {observedGeneration: 2}", "0 of 1 pods"},
		{"v1", "PersistentVolume", "status: {phase: Failed, message: why}", "Failed: why"},
		{"shop.test/v1", "Rollout", "status: {observedGeneration: '2'}", ""},
	} {
		o := object(t, "{metadata: {generation: 2}, "+c.fields+"}")
		o.SetAPIVersion(c.apiVersion)
		o.SetKind(c.kind)
		it := &item{Ref: addons.RefOf(o), want: o, live: o}
		if got := new(pass).unready(it); !strings.Contains(got, c.want) || (got == "") != (c.want == "") || hasFailed(it) != (c.want == "has failed") {
			t.Errorf("%s with %s: %q, want %q", c.kind, c.fields, got, c.want)
		}
	}
}

// withNode is a cluster that has a node.
type withNode struct{ client.Client }

func (withNode) List(_ context.Context, list client.ObjectList, _ ...client.ListOption) error {
	return meta.SetList(list, []runtime.Object{&metav1.PartialObjectMetadata{}})
}

func TestAFailedPodDegradesItsAddonAtOnce(t *testing.T) {
	pod := &unstructured.Unstructured{Object: map[string]any{"status": map[string]any{"phase": "Failed"}}}
	p := &pass{Record: addons.Record{Spec: addons.Spec{Enabled: true}}, kube: withNode{}}
	s, err := p.status(t.Context(), []*item{{Ref: addons.Ref{Kind: "Secret"}, want: pod}, {Ref: addons.Ref{Kind: "Pod", Name: "p"}, want: pod, live: pod}}, nil)
	if err != nil || s.State != addons.Degraded || !strings.HasPrefix(s.Message, "Pod p: it has failed") {
		t.Errorf("%+v, %v", s, err)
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
