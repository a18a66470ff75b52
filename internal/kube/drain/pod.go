// Package drain has what is needed to move the pods off a node, as kubectl drain does: which pods move, where
// they could go, and their eviction. It does not wait.
package drain

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/internal/kube/apiclient"
)

type object = map[string]any

// Pod has the fields of a Pod that matter here.
type Pod struct {
	Metadata struct {
		Name, Namespace, UID string
		DeletionTimestamp    string
		Labels, Annotations  map[string]string
		OwnerReferences      []Owner
	}
	Spec struct {
		Tolerations []Toleration
		Volumes     []struct{ HostPath struct{ Path string } }
	}
	Status struct {
		Phase      string
		Conditions []Condition
	}
}

// Owner is an owner reference.
type Owner struct {
	Kind, Name string
	Controller bool
}

// Toleration lets a pod run on nodes with a taint.
type Toleration struct{ Key, Operator, Value, Effect string }

// Condition is one of a pod or a node.
type Condition struct{ Type, Status string }

func ready(all []Condition) bool { return slices.Contains(all, Condition{"Ready", "True"}) }

// Pods lists the pods on a node.
func Pods(ctx context.Context, api *apiclient.Client, node string) ([]Pod, error) {
	return apiclient.List[Pod](ctx, api, apiclient.Pods, url.Values{"fieldSelector": {"spec.nodeName=" + node}})
}

// PodsIn lists the pods in a namespace.
func PodsIn(ctx context.Context, api *apiclient.Client, namespace string) ([]Pod, error) {
	return apiclient.List[Pod](ctx, api, apiclient.Pods.In(namespace), nil)
}

func (p Pod) String() string {
	return fmt.Sprintf("pod %s in %s", p.Metadata.Name, p.Metadata.Namespace)
}

// Ready reports whether the pod is ready.
func (p Pod) Ready() bool { return ready(p.Status.Conditions) }

// Leaving reports whether the pod is being deleted.
func (p Pod) Leaving() bool { return p.Metadata.DeletionTimestamp != "" }

// Managed reports whether a controller would replace the pod.
func (p Pod) Managed() bool { return p.Workload() != "" }

// Workload returns the pod's controller as NAMESPACE/KIND/NAME; empty: it has none.
func (p Pod) Workload() string {
	for _, o := range p.Metadata.OwnerReferences {
		if o.Controller {
			return p.Metadata.Namespace + "/" + o.Kind + "/" + o.Name
		}
	}
	return ""
}

// DaemonSet returns the pod's DaemonSet as NAMESPACE/NAME; empty: it has none.
func (p Pod) DaemonSet() string {
	for _, o := range p.Metadata.OwnerReferences {
		if o.Kind == "DaemonSet" {
			return p.Metadata.Namespace + "/" + o.Name
		}
	}
	return ""
}

// Moves reports whether a pod has to move to another node. Pods that have ended, static pods and
// pods of DaemonSets do not. Nor do hactl's own stores of logs and metrics, which would start empty.
func (p Pod) Moves() bool {
	for _, v := range p.Spec.Volumes {
		if strings.HasPrefix(v.HostPath.Path, "/var/lib/private/hactl-") {
			return false
		}
	}
	_, static := p.Metadata.Annotations[corev1.MirrorPodAnnotationKey]
	return !static && p.Status.Phase != "Succeeded" && p.Status.Phase != "Failed" && p.DaemonSet() == ""
}

// IgnoresCordon reports whether the pod may be scheduled on a cordoned node.
func (p Pod) IgnoresCordon() bool {
	return p.tolerates(Taint{Key: corev1.TaintNodeUnschedulable, Effect: "NoSchedule"})
}

func (p Pod) tolerates(taint Taint) bool {
	return slices.ContainsFunc(p.Spec.Tolerations, func(t Toleration) bool {
		return (t.Effect == "" || t.Effect == taint.Effect) && (t.Key == "" || t.Key == taint.Key) && (t.Operator == "Exists" || t.Value == taint.Value)
	})
}

// Evict asks Kubernetes to delete the pod, but not a later one of the same name. A pod that is gone is no error.
// If a disruption budget forbids it, the answer is http.StatusTooManyRequests.
func (p Pod) Evict(ctx context.Context, api *apiclient.Client, dryRun bool) error {
	m, options := p.Metadata, &metav1.DeleteOptions{}
	if m.UID != "" {
		options.Preconditions = metav1.NewUIDPreconditions(m.UID)
	}
	path := apiclient.Pods.In(m.Namespace).Named(m.Name) + "/eviction"
	if dryRun {
		path, options.DryRun = path+"?dryRun=All", []string{metav1.DryRunAll}
	}
	return apiclient.Ignore(api.Write(ctx, http.MethodPost, path, policyv1.Eviction{
		TypeMeta: metav1.TypeMeta{APIVersion: "policy/v1", Kind: "Eviction"}, ObjectMeta: metav1.ObjectMeta{Name: m.Name, Namespace: m.Namespace}, DeleteOptions: options,
	}, nil), http.StatusNotFound, http.StatusConflict)
}
