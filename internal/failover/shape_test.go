package failover

import (
	"fmt"
	"reflect"
	"strconv"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	schedulingv1 "k8s.io/api/scheduling/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/test/must"
)

var web = metav1.OwnerReference{APIVersion: "apps/v1", Kind: "Deployment", Controller: new(true)}

func avoids(selector string) string {
	return "affinity: {podAntiAffinity: {requiredDuringSchedulingIgnoredDuringExecution: [{labelSelector: " + selector + "}]}}"
}

func spreads(selector string) string {
	return "topologySpreadConstraints: [{whenUnsatisfiable: DoNotSchedule, labelSelector: " + selector + "}]"
}

const webPods, dbPods = "{matchLabels: {app: web}}", "{matchLabels: {app: db}}"

func appPod(t *testing.T, app, node, spec string) *corev1.Pod {
	p := podOf(t, replicaSet, spec)
	p.Labels, p.Spec.NodeName = map[string]string{"app": app}, node
	return p
}

func TestShapes(t *testing.T) {
	rolling := parse[appsv1.Deployment](t, "spec: {strategy: {type: RollingUpdate}}")
	for spec, want := range map[string]Obstacle{
		"schedulerName: default-scheduler, priority: 1, dnsPolicy: Default, containers: [{ports: [{containerPort: 80}]}]": "",

		avoids(webPods):  "",
		spreads(webPods): "",
		spreads("null"):  "",
		"topologySpreadConstraints: [{whenUnsatisfiable: ScheduleAnyway, labelSelector: " + dbPods + "}]": "",
		"tolerations: [{key: gpu, operator: Exists}, {operator: Exists, effect: NoExecute}]":              "",

		"tolerations: [{operator: Exists, effect: NoSchedule}]": ToleratesMark,
		"tolerations: [{key: hactl/silent, value: evict}]":      ToleratesMark,
		"initContainers: [{ports: [{hostPort: 80}]}]":           HostPort,
		avoids(dbPods):  PlacedByOthers,
		avoids("{}"):    PlacedByOthers,
		spreads(dbPods): PlacedByOthers,
		"affinity: {podAffinity: {requiredDuringSchedulingIgnoredDuringExecution: [{labelSelector: " + webPods + "}]}}": PlacedByOthers,

		"schedulerName: volcano":        UnknownShape,
		"hostNetwork: true":             UnknownShape,
		"resourceClaims: [{name: gpu}]": UnknownShape,
	} {
		if got := Shape(appPod(t, "web", "n1", spec), &appsv1.ReplicaSet{}, rolling); got != want {
			t.Errorf("%s: %q, want %q", spec, got, want)
		}
	}
	for _, spec := range []string{"nodeName: n1", "schedulingGates: [{name: queue}]"} { // a running pod does not show these
		if got := Shape(appPod(t, "web", "n1", ""), parse[appsv1.ReplicaSet](t, "spec: {template: {spec: {"+spec+"}}}"), rolling); got != UnknownShape {
			t.Errorf("a template with %s: %q", spec, got)
		}
	}
}

func TestRanks(t *testing.T) {
	const high = "{metadata: {name: high}, value: 9, preemptionPolicy: PreemptLowerPriority}"
	const polite = "{metadata: {name: high}, value: 9, preemptionPolicy: Never}"
	for _, tc := range []struct{ class, classes, want string }{
		{"", high, "0 false"},
		{"high", high, "9 true"},
		{"high", polite, "9 false"},
		{"", "{metadata: {name: filler}, value: -1}", "0 true"},
		{"", "{metadata: {name: newer}, value: 5, globalDefault: true, preemptionPolicy: PreemptLowerPriority}", "5 true"},
	} {
		classes := *parse[[]schedulingv1.PriorityClass](t, "["+tc.classes+"]")
		if got := fmt.Sprint(Rank(&corev1.Pod{Spec: corev1.PodSpec{PriorityClassName: tc.class}}, classes)); got != tc.want {
			t.Errorf("%+v: %s", tc, got)
		}
	}
}

// The pod leaves n1. n2 is empty, and n3 has a pod of lower priority. Each node has four processors.
func TestAPreemptionMustHelpOnNoNode(t *testing.T) {
	cpu := func(count int) string {
		return fmt.Sprintf("containers: [{resources: {requests: {cpu: %d}}}], ", count)
	}
	for name, tc := range map[string]struct {
		pod, lower, n3 string
		other, otherOn string // a third pod; it leaves n1, or waits for a node
		want           bool
	}{
		"just enough room":             {pod: cpu(2), lower: cpu(2)},
		"a full node":                  {pod: cpu(2), lower: cpu(3), want: true},
		"it is full of equals":         {pod: cpu(2), lower: cpu(3) + "priority: 1"},
		"it is tainted":                {pod: cpu(2), lower: cpu(3), n3: "taints: [{key: k, effect: NoSchedule}]"},
		"the taint is tolerated":       {pod: cpu(2) + "tolerations: [{key: k}]", lower: cpu(3), n3: "taints: [{key: k, effect: NoSchedule}]", want: true},
		"it is cordoned":               {pod: cpu(2), lower: cpu(3), n3: "unschedulable: true"},
		"it is not selected":           {pod: cpu(2) + "nodeSelector: {name: n2}", lower: cpu(3)},
		"another pod leaves":           {pod: cpu(2), lower: cpu(2), other: cpu(1) + "priority: 1", otherOn: "n1", want: true},
		"another pod waits":            {pod: cpu(2), lower: cpu(2), other: cpu(1), want: true},
		"that pod fits nowhere":        {pod: cpu(2), lower: cpu(2), other: cpu(99)},
		"its own node is full":         {pod: cpu(1), other: cpu(3), otherOn: "n1", want: true},
		"it avoids its replicas":       {pod: avoids(webPods)},
		"it avoids the lower pod, too": {pod: avoids("{matchExpressions: [{key: app, operator: Exists}]}"), want: true},
		"the lower pod avoids it":      {lower: avoids(webPods), want: true},
		"it attaches a volume":         {pod: claim("many"), want: true},
	} {
		p := appPod(t, "web", "n1", tc.pod)
		p.Spec.Priority = new(int32(1))
		tenants := []Tenant{TenantOf(p, true), TenantOf(appPod(t, "db", "n3", tc.lower), false)}
		if tc.other != "" {
			tenants = append(tenants, TenantOf(appPod(t, "other", tc.otherOn, tc.other), true))
		}
		var nodes []*corev1.Node
		for node, spec := range map[string]string{"n1": "taints: [{key: hactl/silent, effect: NoSchedule}]", "n2": "", "n3": tc.n3} {
			const text = "{metadata: {name: %[1]s, labels: {name: %[1]s}}, spec: {%s}, status: {allocatable: {cpu: 4, pods: 9}}}"
			nodes = append(nodes, parse[corev1.Node](t, fmt.Sprintf(text, node, spec)))
		}
		if got := NewCensus(nodes, tenants).MayPreempt(p, 1); got != tc.want {
			t.Errorf("%s: %v", name, got)
		}
	}
}

func TestAReleaseIsUndoneWhole(t *testing.T) {
	p := podOf(t, replicaSet, "")
	p.Labels = map[string]string{appsv1.DefaultDeploymentUniqueLabelKey: "1"}
	released := Release(p, web)
	if controllerOf(released) != deployment || Classify(released, nil).Kind != Replaceable {
		t.Errorf("released: %v", released.OwnerReferences)
	}
	older := released.DeepCopy() // as 0.5.0 has left it
	older.OwnerReferences = older.OwnerReferences[:1]
	for _, got := range []*corev1.Pod{Readopt(released), Readopt(older), Readopt(Release(older, web))} {
		if !reflect.DeepEqual(got, p) {
			t.Errorf("readopted: %+v", got.ObjectMeta)
		}
	}
}

func TestTheYoungestLivingPodsAreSurplus(t *testing.T) {
	pods := *parse[[]corev1.Pod](t, `[
		{metadata: {name: replacement, creationTimestamp: "2020-01-03T00:00:00Z"}},
		{metadata: {name: ending, creationTimestamp: "2020-01-01T00:00:00Z", deletionTimestamp: "2020-01-04T00:00:00Z"}},
		{metadata: {name: failed, creationTimestamp: "2020-01-01T00:00:00Z"}, status: {phase: Failed}},
		{metadata: {name: sibling, creationTimestamp: "2020-01-02T00:00:00Z"}},
		{metadata: {name: returning, creationTimestamp: "2020-01-01T00:00:00Z"}}]`)
	for replicas, want := range map[int32]string{1: "[sibling replacement]", 2: "[replacement]", 4: "[]"} {
		var names []string
		for _, p := range Surplus(&appsv1.ReplicaSet{Spec: appsv1.ReplicaSetSpec{Replicas: &replicas}}, pods) {
			names = append(names, p.Name)
		}
		if got := fmt.Sprint(names); got != want {
			t.Errorf("of %d replicas: %s, want %s", replicas, got, want)
		}
	}
}

func TestAReplacementIsCheaperThanThatOfAnEarlierIncident(t *testing.T) {
	cost := func(created string) int64 {
		p := Expendable(parse[corev1.Pod](t, `metadata: {creationTimestamp: "`+created+`"}`))
		return must.Get(strconv.ParseInt(p.Annotations[corev1.PodDeletionCost], 10, 32))(t)
	}
	if earlier, later := cost("2060-01-01T00:00:00Z"), cost("2060-01-01T00:00:10Z"); later >= earlier || earlier >= 0 {
		t.Errorf("the costs are %d and %d", earlier, later)
	}
}
