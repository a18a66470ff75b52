package failover

import (
	"slices"
	"strconv"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/internal/kube/conditions"
)

// A deletion cannot be taken back, and nobody knows whether a replacement will start. So a pod is first released from
// its ReplicaSet, which makes another. It is deleted once that is ready, or readopted if its node returns first.

// ReleasedLabel marks a released pod. It has the value of the pod's former label pod-template-hash.
const ReleasedLabel = "hactl/released"

// refusedAnnotation is on a pod whose replacement was refused. It has the time of the node's mark, which names the incident.
const refusedAnnotation = "hactl/refused"

// probation is for how long a replacement must be ready, since one without a probe is so until it crashes. It is also
// for how long a ReplicaSet may fail to create one.
const probation = 30 * time.Second

// Released reports whether a pod is released.
func Released(p *corev1.Pod) bool { return p.Labels[ReleasedLabel] != "" }

// ReplicaSetOf returns the reference in a Deployment's pod, released or not, to its ReplicaSet; nil for any other pod.
func ReplicaSetOf(p *corev1.Pod) *metav1.OwnerReference {
	i := slices.IndexFunc(p.OwnerReferences, func(o metav1.OwnerReference) bool { return o.APIVersion+" "+o.Kind == replicaSet })
	ofDeployment := Released(p) || p.Labels[appsv1.DefaultDeploymentUniqueLabelKey] != ""
	if i < 0 || !ofDeployment {
		return nil
	}
	return &p.OwnerReferences[i]
}

// Release returns a pod that its ReplicaSet does not count. It stays in its Services. Its Deployment becomes its
// controller, so that a drain evicts the pod, and no other workload adopts it.
func Release(p *corev1.Pod, controller metav1.OwnerReference) *corev1.Pod {
	p = relabel(p, appsv1.DefaultDeploymentUniqueLabelKey, ReleasedLabel, false)
	p.OwnerReferences = append(p.OwnerReferences, controller)
	return p
}

// Readopt undoes Release. The ReplicaSet then deletes its least ready pod, and among equals the Surplus.
func Readopt(p *corev1.Pod) *corev1.Pod {
	return relabel(p, ReleasedLabel, appsv1.DefaultDeploymentUniqueLabelKey, true)
}

func relabel(p *corev1.Pod, from, to string, controlled bool) *corev1.Pod {
	p = p.DeepCopy()
	p.OwnerReferences = slices.DeleteFunc(p.OwnerReferences, func(o metav1.OwnerReference) bool { return o.APIVersion+" "+o.Kind == deployment })
	if owner := ReplicaSetOf(p); owner != nil {
		owner.Controller = &controlled
	}
	if hash, ok := p.Labels[from]; ok {
		p.Labels[to] = hash
	}
	delete(p.Labels, from)
	return p
}

// Surplus returns the youngest pods that a ReplicaSet has too many of. pods are those that it has, and those that return.
func Surplus(set *appsv1.ReplicaSet, pods []corev1.Pod) []corev1.Pod {
	pods = slices.DeleteFunc(slices.Clone(pods), func(p corev1.Pod) bool { return p.DeletionTimestamp != nil || conditions.PodFinished(&p) })
	slices.SortStableFunc(pods, func(a, b corev1.Pod) int { return a.CreationTimestamp.Compare(b.CreationTimestamp.Time) })
	return pods[min(len(pods), int(*set.Spec.Replicas)):]
}

// Expendable returns a pod that its ReplicaSet deletes before other ready ones. By itself, it would begin on the most crowded node.
// A younger pod is cheaper, because one that has outlived an earlier incident keeps its cost. Half of the seconds fit into 32 bits.
func Expendable(p *corev1.Pod) *corev1.Pod {
	p = p.DeepCopy()
	metav1.SetMetaDataAnnotation(&p.ObjectMeta, corev1.PodDeletionCost, strconv.FormatInt(-p.CreationTimestamp.Unix()/2, 10))
	return p
}

// GiveUp is Readopt for a pod whose ReplicaSet is Refused. The pod is not released again while its node has this mark.
func GiveUp(p *corev1.Pod, marked time.Time) *corev1.Pod {
	p = Readopt(p)
	metav1.SetMetaDataAnnotation(&p.ObjectMeta, refusedAnnotation, marked.UTC().Format(time.RFC3339))
	return p
}

// hadItsTurn reports whether a pod was released since the node was marked, or may itself be a replacement.
func hadItsTurn(p *corev1.Pod, marked time.Time) bool {
	return p.CreationTimestamp.After(marked) || p.Annotations[refusedAnnotation] == marked.UTC().Format(time.RFC3339)
}

// Replaced reports whether a ReplicaSet has all its replicas ready on nodes that are heard. pods match its selector.
func Replaced(set *appsv1.ReplicaSet, pods []corev1.Pod, silent func(node string) bool, now time.Time) bool {
	var ready int32
	since := now.Add(-max(probation, time.Duration(set.Spec.MinReadySeconds)*time.Second))
	for _, p := range pods {
		c := conditions.OfPod(&p, corev1.PodReady)
		if p.DeletionTimestamp == nil && !silent(p.Spec.NodeName) && c.Status == corev1.ConditionTrue && c.LastTransitionTime.Time.Before(since) {
			ready++
		}
	}
	return set.Spec.Replicas != nil && ready >= *set.Spec.Replicas
}

// Refused reports whether a quota or a webhook keeps refusing a ReplicaSet's pods. It then gets its released pod back,
// which ends its back-off. That would grow to minutes before Kubernetes has even begun to act.
func Refused(set *appsv1.ReplicaSet, now time.Time) bool {
	return slices.ContainsFunc(set.Status.Conditions, func(c appsv1.ReplicaSetCondition) bool {
		return c.Type == appsv1.ReplicaSetReplicaFailure && c.Status == corev1.ConditionTrue && now.Sub(c.LastTransitionTime.Time) > probation
	})
}
