//go:build e2e

package nodefailover

import (
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/watch"
	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/internal/agent/part"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/failover"
	"github.com/hactl/hactl/internal/failover/probe"
	"github.com/hactl/hactl/internal/kube"
	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/internal/kube/conditions"
	"github.com/hactl/hactl/internal/status/event"
	"github.com/hactl/hactl/test/apiserver"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

const (
	autoscalers apiclient.Resource = "/apis/autoscaling/v2/horizontalpodautoscalers"
	quotas      apiclient.Resource = "/api/v1/resourcequotas"
)

// startControlPlane starts an API server, a scheduler, and the controllers of Deployments.
func startControlPlane(t *testing.T) apiserver.Server {
	s := apiserver.Start(t, "--disable-admission-plugins=ServiceAccount,TaintNodesByCondition", "--enable-priority-and-fairness=false")
	s.Run(t, "kube-controller-manager", "--kubeconfig="+s.Kubeconfig, "--leader-elect=false", "--secure-port=0",
		"--kube-api-qps=1000", "--kube-api-burst=1000", "--horizontal-pod-autoscaler-sync-period=1s",
		"--controllers=deployment-controller,replicaset-controller,"+
			"garbage-collector-controller,disruption-controller,resourcequota-controller,horizontal-pod-autoscaler-controller")
	file := filepath.Join(t.TempDir(), "scheduler.yaml")
	must.Do(t, os.WriteFile(file, fmt.Appendf(nil, `{"apiVersion": "kubescheduler.config.k8s.io/v1", "kind": "KubeSchedulerConfiguration",
		"podMaxBackoffSeconds": 1, "leaderElection": {"leaderElect": false}, "clientConnection": {"kubeconfig": %q, "qps": 1000, "burst": 1000}}`, s.Kubeconfig), 0o600))
	s.Run(t, "kube-scheduler", "--config="+file, "--secure-port=0")
	w := &world{t: t, api: must.Get(kube.API(s.Kubeconfig))(t)}
	defer w.api.Close()
	for name, policy := range map[string]string{"low": "PreemptLowerPriority", "high": "PreemptLowerPriority", "polite": "Never"} {
		w.create("/apis/scheduling.k8s.io/v1/priorityclasses", "{metadata: {name: %s}, value: %d, preemptionPolicy: %s}", name, priorities[name], policy)
	}
	return s
}

// world is a scenario in a namespace, with nodes of its own. The test plays the kubelets and the timers of the node
// lifecycle controller, on a clock that jumps. Between two jumps, it waits until the real components are at rest.
type world struct {
	scenario
	t       *testing.T
	name    string
	api     *apiclient.Client
	masters *leader // nil with off

	began      time.Time
	second     int
	cut        bool
	started    map[types.UID]int // by the kubelets
	pods       []corev1.Pod      // as last seen
	seen       map[types.UID]corev1.Pod
	bystanders []corev1.Pod // those that were on other nodes before the break
}

func newWorld(t *testing.T, server apiserver.Server, name string, s scenario, level config.FailoverLevel) *world {
	connect := func() (*apiclient.Client, error) { return kube.API(server.Kubeconfig) }
	w := &world{scenario: s, t: t, name: name, api: must.Get(connect())(t), second: -3600, started: map[types.UID]int{}, seen: map[types.UID]corev1.Pod{}}
	w.began = time.Now()
	t.Cleanup(w.api.Close)
	if level != config.FailoverOff {
		logger := slog.New(slog.NewTextHandler(t.Output(), nil))
		c := &Controller{
			Env:     part.Env{Cluster: &config.Cluster{NodeFailover: level.String()}, Logger: logger, Record: func(event.Event) {}},
			connect: connect, now: w.now, prober: &probe.Prober{}, nodes: map[string]node{},
		}
		c.register(prometheus.NewRegistry())
		w.masters = &leader{Controller: c, incidents: map[string]*incident{}}
	}
	w.populate()
	return w
}

func (w *world) now() time.Time        { return w.began.Add(time.Duration(w.second) * time.Second) }
func (w *world) node(index int) string { return fmt.Sprint(w.name, "-", index) }

func (w *world) create(r apiclient.Resource, format string, args ...any) {
	w.t.Helper()
	must.Do(w.t, w.api.Create(w.t.Context(), r, json.RawMessage(must.Get(yaml.YAMLToJSON(fmt.Appendf(nil, format, args...)))(w.t)), nil))
}

func list[T any](w *world, r apiclient.Resource) []T {
	return must.Get(apiclient.List[T](w.t.Context(), w.api, r.In(w.name), nil))(w.t)
}

func (w *world) addNode(index, processors int) {
	w.create(apiclient.Nodes, `{metadata: {name: %[1]s, labels: {kubernetes.io/hostname: %[1]s, world: %[2]s}},
		status: {allocatable: {cpu: %[3]d, pods: 110}, conditions: [{type: Ready, status: "True"}]}}`, w.node(index), w.name, processors)
}

// open lets the scheduler use a node.
func (w *world) open(index int) {
	must.Do(w.t, w.api.Patch(w.t.Context(), apiclient.Nodes, w.node(index), object{"metadata": object{"labels": object{"open": w.name}}}))
}

// populate binds the first pods itself, so that all worlds of a scenario begin alike.
func (w *world) populate() {
	w.create(apiclient.Namespaces, "{metadata: {name: %s}}", w.name)
	for i, processors := range w.spare {
		for _, load := range w.workloads {
			processors += load.podsOn(i)
		}
		w.addNode(i, processors)
	}
	for i, load := range w.workloads {
		w.create(apiclient.Deployments.In(w.name), "%s", load.manifest(app(i), w.name))
		if load.budget != "" {
			const budget = "{metadata: {name: %[1]s}, spec: {selector: {matchLabels: {app: %[1]s}}, %s}}"
			w.create(apiclient.DisruptionBudgets.In(w.name), budget, app(i), load.budget)
		}
	}
	w.settle()
	for i, load := range w.workloads {
		for j, p := range podsOf(i, w.pods) {
			binding := apiclient.Resource(apiclient.Pods.In(w.name).Named(p.Name) + "/binding")
			w.create(binding, "{metadata: {name: %s}, target: {name: %s}}", p.Name, w.node(load.on[j]))
		}
	}
	w.settle()
	w.second = 0
	w.settle()
	for i := range w.spare {
		w.open(i)
	}
	if w.quota >= 0 {
		w.create(quotas.In(w.name), "{metadata: {name: pods}, spec: {hard: {pods: %d}}}", len(w.pods)+w.quota)
		testwait.Until(w.t, "the quota", patience, func() bool { return len(list[corev1.ResourceQuota](w, quotas)[0].Status.Used) > 0 })
	}
	w.bystanders = slices.DeleteFunc(slices.Clone(w.pods), func(p corev1.Pod) bool { return p.Spec.NodeName == w.node(0) })
	testwait.Until(w.t, "the next second, since Kubernetes knows no finer age", patience, func() bool {
		return !slices.ContainsFunc(w.pods, func(p corev1.Pod) bool { return time.Since(p.CreationTimestamp.Time) < time.Second })
	})
	w.began = time.Now()
}

// clear ends a world, so that it does not slow the next ones down.
func (w *world) clear() {
	for _, r := range []apiclient.Resource{autoscalers, apiclient.Deployments, apiclient.ReplicaSets, apiclient.Pods} {
		must.Do(w.t, w.api.Do(w.t.Context(), http.MethodDelete, r.In(w.name).With("gracePeriodSeconds=0"), nil, nil))
	}
	must.Do(w.t, w.api.Do(w.t.Context(), http.MethodDelete, apiclient.Nodes.With("labelSelector=world%3D"+w.name), nil, nil))
}

func app(index int) string { return fmt.Sprint("w", index) }

// podsOf returns the pods of a workload that are not being deleted.
func podsOf(workload int, pods []corev1.Pod) []corev1.Pod {
	return slices.DeleteFunc(slices.Clone(pods), func(p corev1.Pod) bool { return p.Labels["app"] != app(workload) || p.DeletionTimestamp != nil })
}

// advance lets the break go on until a second.
func (w *world) advance(second int) {
	before := w.second
	reached := func(moment int) bool { return before < moment && moment <= second }
	w.second, w.cut = second, true
	if reached(unreachableAt) {
		w.setUnreachable(true)
	}
	for _, p := range w.pods {
		if p.Spec.NodeName != w.node(0) {
			continue
		}
		if reached(unreachableAt) {
			must.Do(w.t, w.report(&p, false))
		}
		if seconds := toleratedSeconds(&p); seconds != nil && reached(unreachableAt+int(*seconds)) {
			must.Do(w.t, apiclient.Ignore(w.api.Delete(w.t.Context(), apiclient.Pods.In(w.name), p.Name), http.StatusNotFound))
		}
	}
	if reached(changeAt) {
		w.changeFirstWorkload()
	}
	if w.masters != nil && reached(w.handover) {
		w.masters.pass(w.t.Context(), nil)
	}
	w.act(silent(time.Duration(second)))
	w.settle()
}

func toleratedSeconds(p *corev1.Pod) *int64 {
	i := slices.IndexFunc(p.Spec.Tolerations, func(t corev1.Toleration) bool { return t.Key == corev1.TaintNodeUnreachable })
	if i < 0 {
		return nil
	}
	return p.Spec.Tolerations[i].TolerationSeconds
}

func (w *world) changeFirstWorkload() {
	replicas := len(w.workloads[0].on)
	switch w.change {
	case rollout:
		containers := []object{{"name": "c", "image": "next", "resources": object{"requests": object{"cpu": 1}}}}
		patch := object{"spec": object{"template": object{"spec": object{"containers": containers}}}}
		must.Do(w.t, w.api.Patch(w.t.Context(), apiclient.Deployments.In(w.name), app(0), patch))
	case scaleUp, scaleDown: // by the autoscaler's limits, since there are no metrics
		replicas += map[change]int{scaleUp: 1, scaleDown: -1}[w.change]
		w.create(autoscalers.In(w.name), `{metadata: {name: w0}, spec: {minReplicas: %[1]d, maxReplicas: %[1]d,
			scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: w0}}}`, replicas)
		testwait.Until(w.t, "the autoscaler", patience, func() bool {
			return int(*list[appsv1.Deployment](w, apiclient.Deployments)[0].Spec.Replicas) == replicas
		})
	}
}

// heal ends the break.
func (w *world) heal() {
	w.second, w.cut = w.lasts, false
	w.setUnreachable(false)
	for _, p := range w.pods {
		if w.reboots && p.Spec.NodeName == w.node(0) {
			w.started[p.UID] = w.second + 1
		}
	}
	w.settle()
	testwait.Until(w.t, "the mark to go", patience, func() bool {
		w.act(heard)
		return failover.StageOf(w.firstNode().Spec.Taints) == config.FailoverOff
	})
	w.settle()
	w.second += 100 // every pod has started
	w.settle()
}

func (w *world) firstNode() (n *corev1.Node) {
	must.Do(w.t, w.api.Get(w.t.Context(), apiclient.Nodes, w.node(0), &n))
	return n
}

func (w *world) setUnreachable(on bool) {
	taints := slices.DeleteFunc(w.firstNode().Spec.Taints, func(t corev1.Taint) bool { return t.Key == corev1.TaintNodeUnreachable })
	if key := corev1.TaintNodeUnreachable; on {
		taints = append(taints, corev1.Taint{Key: key, Effect: "NoSchedule"}, corev1.Taint{Key: key, Effect: "NoExecute"})
	}
	must.Do(w.t, w.api.Patch(w.t.Context(), apiclient.Nodes, w.node(0), object{"spec": object{"taints": taints}}))
}

// act lets the masters take a step.
func (w *world) act(v failover.Verdict) {
	if w.masters == nil {
		return
	}
	for _, n := range must.Get(apiclient.List[corev1.Node](w.t.Context(), w.api, apiclient.Nodes, url.Values{"labelSelector": {"world=" + w.name}}))(w.t) {
		w.masters.changed(watch.Modified, &n)
	}
	w.masters.pass(w.t.Context(), map[string]failover.Verdict{w.node(0): v})
	w.masters.tasks.Wait()
}

func (w *world) settle() {
	w.t.Helper()
	testwait.For(w.t, fmt.Sprintf("%s to rest at %d s", w.name, w.second), patience, w.unrest)
}

// unrest does the kubelets' work, and returns what the kubelets, the controllers or the scheduler have not finished.
func (w *world) unrest() error {
	var errs []error
	deployments, sets := list[appsv1.Deployment](w, apiclient.Deployments), list[appsv1.ReplicaSet](w, apiclient.ReplicaSets)
	w.pods = list[corev1.Pod](w, apiclient.Pods)
	owned := map[types.UID]int32{}
	for _, p := range w.pods {
		w.seen[p.UID] = p
		if owner := metav1.GetControllerOf(&p); owner != nil && p.DeletionTimestamp == nil {
			owned[owner.UID]++
		}
		errs = append(errs, w.kubelet(&p))
	}
	for _, d := range deployments {
		hasSet := slices.ContainsFunc(sets, func(s appsv1.ReplicaSet) bool { return metav1.IsControlledBy(&s, &d) })
		if !hasSet || d.Status.ObservedGeneration != d.Generation {
			errs = append(errs, fmt.Errorf("%s has changed", d.Name))
		}
	}
	for _, s := range sets {
		if refused := len(s.Status.Conditions) > 0 && owned[s.UID] < *s.Spec.Replicas; !refused && owned[s.UID] != *s.Spec.Replicas {
			errs = append(errs, fmt.Errorf("%s has %d of %d pods", s.Name, owned[s.UID], *s.Spec.Replicas))
		}
	}
	return errors.Join(errs...)
}

// kubelet returns an error unless the pod is at rest.
func (w *world) kubelet(p *corev1.Pod) error {
	switch {
	case p.Spec.NodeName == "":
		if conditions.OfPod(p, corev1.PodScheduled).Status != corev1.ConditionFalse {
			return fmt.Errorf("%s waits for the scheduler", p.Name)
		}
		preempting := p.Status.NominatedNodeName != "" && p.Status.NominatedNodeName != w.node(0) // there, no victim would end
		if preempting {
			return fmt.Errorf("%s waits for its victims", p.Name)
		}
		return nil
	case w.cut && p.Spec.NodeName == w.node(0):
		return nil
	case p.DeletionTimestamp != nil:
		return errors.Join(fmt.Errorf("%s ends", p.Name), w.api.ForceDelete(w.t.Context(), apiclient.Pods.In(w.name), p.Name))
	}
	if _, known := w.started[p.UID]; !known {
		w.started[p.UID] = w.second
	}
	load := w.workloads[must.Get(strconv.Atoi(strings.TrimPrefix(p.Labels["app"], "w")))(w.t)]
	if ready := w.second >= w.started[p.UID]+load.startup; p.Status.Phase != corev1.PodRunning || ready != conditions.PodReady(p) {
		return errors.Join(fmt.Errorf("%s changes", p.Name), w.report(p, ready))
	}
	return nil
}

func (w *world) report(p *corev1.Pod, ready bool) error {
	status := map[bool]corev1.ConditionStatus{false: corev1.ConditionFalse, true: corev1.ConditionTrue}[ready]
	patch := object{"status": corev1.PodStatus{Phase: corev1.PodRunning, Conditions: []corev1.PodCondition{
		{Type: corev1.ContainersReady, Status: status}, {Type: corev1.PodReady, Status: status, LastTransitionTime: metav1.NewTime(w.now())},
	}}}
	return apiclient.Ignore(w.api.Do(w.t.Context(), http.MethodPatch, apiclient.Pods.In(w.name).Named(p.Name)+"/status", patch, nil), http.StatusNotFound)
}
