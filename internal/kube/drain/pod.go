// Package drain has what is needed to move the pods off a node, as kubectl drain does: which pods move, where
// they could go, and their eviction. It does not wait.
package drain

import (
	"context"
	"fmt"
	"net/http"
	"strings"

	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	scheduling "k8s.io/component-helpers/scheduling/corev1"
	"k8s.io/klog/v2"

	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/internal/kube/conditions"
)

type object = map[string]any

// Pod is a pod that may have to move.
type Pod corev1.Pod

// trimmed returns what a drain needs of the pod.
func (p Pod) trimmed() Pod {
	p.ManagedFields = nil
	p.Spec = corev1.PodSpec{Tolerations: p.Spec.Tolerations, Volumes: p.Spec.Volumes}
	p.Status = corev1.PodStatus{Phase: p.Status.Phase, Conditions: p.Status.Conditions}
	return p
}

// Pods lists the pods on a node.
func Pods(ctx context.Context, api *apiclient.Client, node string) ([]Pod, error) {
	return apiclient.ListTrimmed(ctx, api, apiclient.Pods, apiclient.OnNode(node), Pod.trimmed)
}

// PodsIn lists the pods in a namespace.
func PodsIn(ctx context.Context, api *apiclient.Client, namespace string) ([]Pod, error) {
	return apiclient.ListTrimmed(ctx, api, apiclient.Pods.In(namespace), nil, Pod.trimmed)
}

func (p Pod) String() string {
	return fmt.Sprintf("pod %s in %s", p.Name, p.Namespace)
}

// Ready reports whether the pod is ready.
func (p Pod) Ready() bool { return conditions.PodReady((*corev1.Pod)(&p)) }

// Terminating reports whether the pod is being deleted.
func (p Pod) Terminating() bool { return p.DeletionTimestamp != nil }

// Managed reports whether a controller would replace the pod.
func (p Pod) Managed() bool { return p.Workload() != "" }

// Workload returns the pod's controller as NAMESPACE/KIND/NAME; empty: it has none.
func (p Pod) Workload() string {
	if o := metav1.GetControllerOfNoCopy(&p); o != nil {
		return p.Namespace + "/" + o.Kind + "/" + o.Name
	}
	return ""
}

// DaemonSet returns the pod's DaemonSet as NAMESPACE/NAME; empty: it has none.
func (p Pod) DaemonSet() string {
	for _, o := range p.OwnerReferences {
		if o.Kind == "DaemonSet" {
			return p.Namespace + "/" + o.Name
		}
	}
	return ""
}

// Moves reports whether a pod has to move to another node. Pods that have ended, static pods and
// pods of DaemonSets do not. Nor do hactl's own stores of logs and metrics, which would start empty.
func (p Pod) Moves() bool {
	for _, v := range p.Spec.Volumes {
		if v.HostPath != nil && strings.HasPrefix(v.HostPath.Path, "/var/lib/private/hactl-") {
			return false
		}
	}
	_, static := p.Annotations[corev1.MirrorPodAnnotationKey]
	return !static && !conditions.PodFinished((*corev1.Pod)(&p)) && p.DaemonSet() == ""
}

// IgnoresCordon reports whether the pod may be scheduled on a cordoned node.
func (p Pod) IgnoresCordon() bool {
	return p.tolerates(corev1.Taint{Key: corev1.TaintNodeUnschedulable, Effect: corev1.TaintEffectNoSchedule})
}

func (p Pod) tolerates(taint corev1.Taint) bool {
	return scheduling.TolerationsTolerateTaint(klog.Logger{}, p.Spec.Tolerations, &taint, true)
}

// Evict asks Kubernetes to delete the pod, but not a later one of the same name. A pod that is gone is no error.
// If a disruption budget forbids it, the answer is http.StatusTooManyRequests.
func (p Pod) Evict(ctx context.Context, api *apiclient.Client, dryRun bool) error {
	options := &metav1.DeleteOptions{}
	if p.UID != "" {
		options.Preconditions = metav1.NewUIDPreconditions(string(p.UID))
	}
	path := apiclient.Pods.In(p.Namespace).Named(p.Name) + "/eviction"
	if dryRun {
		path, options.DryRun = path+"?dryRun=All", []string{metav1.DryRunAll}
	}
	return apiclient.Ignore(api.Write(ctx, http.MethodPost, path, policyv1.Eviction{
		APIVersion: "policy/v1", Kind: "Eviction",
		Name: p.Name, Namespace: p.Namespace, DeleteOptions: options,
	}, nil), http.StatusNotFound, http.StatusConflict)
}
