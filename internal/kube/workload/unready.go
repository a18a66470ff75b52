package workload

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/url"
	"path"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/klog/v2"

	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/internal/kube/conditions"
	"github.com/hactl/hactl/internal/kube/podwait"
)

// Cause is why a pod is not ready. Of several, the greatest speaks for a workload.
type Cause int

// The causes.
const (
	NodeLost      Cause = iota + 1 // its node is lost
	NoNode                         // all nodes are lost, or have taints that it does not tolerate
	NoNetwork                      // the nodes have no pod network
	Unschedulable                  // the scheduler has another objection
	Starting                       // nothing is known to be wrong
	Failing                        // its image cannot be pulled, or it crashes
	VolumeLost                     // its volume's node is lost, or its directory
)

// Unready is a workload that lacks pods.
type Unready struct {
	Label      string // the value of the label that has selected it
	Release    string // Helm's, as NAMESPACE/NAME
	Outdated   bool   // it is a StatefulSet whose roll-out waits for the missing pods
	Serves     bool   // some of its pods are ready
	Cause      Cause
	Text, Hint string
}

// controller has the fields of a Deployment, a DaemonSet and a StatefulSet that matter here.
type controller struct {
	metav1.ObjectMeta `json:"metadata"`
	Spec              struct {
		Replicas int
		Selector *metav1.LabelSelector
	}
	Status struct {
		ReadyReplicas, DesiredNumberScheduled, NumberReady, UnavailableReplicas, UpdatedReplicas int
	}
}

// Unready returns the workloads that have a label, and lack pods. It reads only their pods.
func (v *View) Unready(ctx context.Context, label string) (found []Unready, err error) {
	for _, kind := range []string{"DaemonSet", "Deployment", "StatefulSet"} {
		all, err := apiclient.List[controller](ctx, v.api, apiclient.Resource("/apis/apps/v1/"+strings.ToLower(kind)+"s"), url.Values{"labelSelector": {label}})
		if err != nil {
			return nil, err
		}
		for _, c := range all {
			have, want := c.Status.ReadyReplicas+c.Status.NumberReady, c.Spec.Replicas+c.Status.DesiredNumberScheduled
			if have >= want && c.Status.UnavailableReplicas == 0 {
				continue
			}
			u, err := v.explain(ctx, kind, c)
			if err != nil {
				return nil, err
			}
			u.Label, u.Serves = c.Labels[label], have > 0
			u.Release = path.Join(c.Annotations["meta.helm.sh/release-namespace"], c.Annotations["meta.helm.sh/release-name"])
			u.Outdated = kind == "StatefulSet" && c.Status.UpdatedReplicas < have
			found = append(found, u)
		}
	}
	return found, nil
}

func (v *View) explain(ctx context.Context, kind string, c controller) (u Unready, err error) {
	namespace, name := c.Namespace, c.Name
	pods, err := apiclient.List[corev1.Pod](ctx, v.api, apiclient.Pods.In(namespace),
		url.Values{"labelSelector": {metav1.FormatLabelSelector(c.Spec.Selector)}, "fieldSelector": {unfinished}})
	var worst *corev1.Pod
	for _, p := range pods {
		if Serves(&p) {
			continue
		}
		s, is := v.stranded(ctx, &p)
		if volumeLost := s.Gone || s.Missing == ""; is && s.Claim != "" && volumeLost {
			return Unready{Cause: VolumeLost, Text: s.String(), Hint: s.Hint()}, nil
		}
		if next := v.judge(ctx, &p); next.Cause > u.Cause {
			u, worst = next, &p
		}
	}
	if worst == nil {
		u = Unready{Cause: Starting, Text: "it lacks pods", Hint: fmt.Sprintf("kubectl -n %s describe %s %s", namespace, strings.ToLower(kind), name)}
	} else if u.Cause == Starting {
		if e := v.lastWarning(ctx, worst, "", "FailedMount", "FailedAttachVolume", "FailedCreatePodSandBox", "Unhealthy"); e.Message != "" {
			u.Text += fmt.Sprintf("; its last warning: %.300s", e.Message)
		}
	}
	u.Text = fmt.Sprintf("%s %s/%s: %s", kind, namespace, name, u.Text)
	return u, err
}

// judge says why a pod is not ready.
func (v *View) judge(ctx context.Context, p *corev1.Pod) Unready {
	node := cmp.Or(p.Spec.NodeName, v.lostChoice(ctx, p))
	scheduled, problem := conditions.OfPod(p, corev1.PodScheduled), podwait.ProblemOf(p, node)
	describe := fmt.Sprintf("kubectl -n %s describe pod %s", p.Namespace, p.Name)
	noNetwork := Unready{Cause: NoNetwork, Text: "the nodes have no pod network yet", Hint: "install a pod network, or set addons.network.enabled: true"}
	switch {
	case v.lost(ctx, node):
		return Unready{Cause: NodeLost, Text: "node " + node + " is not ready", Hint: "power it on; kubectl describe node " + node}
	case problem.Text != "":
		return Unready{Cause: Failing, Text: "on " + node + ", " + problem.Text, Hint: problem.Hint}
	case node != "" && !p.Spec.HostNetwork && v.lacksNetwork(ctx, node):
		return noNetwork
	case scheduled.Reason != corev1.PodReasonUnschedulable:
		return Unready{Cause: Starting, Text: "pod " + p.Name + " is not ready yet", Hint: describe}
	}
	var cause Cause
	uninitialized := false
	for _, name := range slices.Sorted(maps.Keys(v.ready)) {
		switch {
		case v.lost(ctx, name):
			cause = max(cause, NodeLost)
		case v.lacksNetwork(ctx, name):
			cause = NoNetwork
		case tolerates(p, v.node(ctx, name)):
			return Unready{Cause: Unschedulable, Text: "no node takes pod " + p.Name + ": " + scheduled.Message, Hint: describe}
		case conditions.Uninitialized(v.node(ctx, name)):
			uninitialized = true
		}
	}
	if cause == NoNetwork {
		return noNetwork
	}
	if uninitialized {
		return Unready{Cause: NoNode, Text: "the nodes wait for the cloud controller", Hint: "hactl status"}
	}
	return Unready{Cause: cmp.Or(cause, NoNode), Text: "all nodes are tainted or not ready",
		Hint: "add a worker, or set mastersAsNodes: schedulable; kubectl get nodes"}
}

// tolerates leaves out the taint that a node keeps for a moment after it has become ready.
func tolerates(p *corev1.Pod, n *corev1.Node) bool {
	return !slices.ContainsFunc(n.Spec.Taints, func(taint corev1.Taint) bool {
		return taint.Effect != corev1.TaintEffectPreferNoSchedule && taint.Key != corev1.TaintNodeNotReady &&
			!slices.ContainsFunc(p.Spec.Tolerations, func(t corev1.Toleration) bool { return t.ToleratesTaint(klog.Logger{}, &taint, true) })
	})
}
