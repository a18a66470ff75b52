package failover

import (
	"maps"
	"slices"
	"strings"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/component-helpers/resource"
	scheduling "k8s.io/component-helpers/scheduling/corev1"
	"k8s.io/component-helpers/scheduling/corev1/nodeaffinity"
	"k8s.io/klog/v2"

	"github.com/hactl/hactl/internal/kube/conditions"
)

// A deletion cannot be taken back, and nobody knows whether a replacement will start. So a pod is first released from
// its ReplicaSet, which makes another. It is deleted once that is ready, or readopted if its node returns first.

// ReleasedLabel marks a released pod. It has the value of the pod's former label pod-template-hash.
const ReleasedLabel = "hactl/released"

// probation is for how long a replacement must be ready, since one without a probe is so until it crashes. It is also
// for how long a ReplicaSet may fail to create one.
const probation = 30 * time.Second

// Surges reports whether a Deployment lets an old and a new pod run together.
func Surges(d *appsv1.Deployment) bool {
	if r := d.Spec.Strategy.RollingUpdate; r != nil && d.Spec.Replicas != nil && *d.Spec.Replicas == 1 {
		return strings.TrimSuffix(r.MaxSurge.String(), "%") != "0"
	}
	return d.Spec.Strategy.Type == appsv1.RollingUpdateDeploymentStrategyType
}

// Released reports whether a pod is released.
func Released(p *corev1.Pod) bool { return p.Labels[ReleasedLabel] != "" }

// ReplicaSetOf returns the reference in a Deployment's pod, released or not, to its ReplicaSet; nil for any other pod.
func ReplicaSetOf(p *corev1.Pod) *metav1.OwnerReference {
	i := slices.IndexFunc(p.OwnerReferences, func(o metav1.OwnerReference) bool { return o.APIVersion+" "+o.Kind == replicaSet })
	if i < 0 || !Released(p) && p.Labels[appsv1.DefaultDeploymentUniqueLabelKey] == "" {
		return nil
	}
	return &p.OwnerReferences[i]
}

// Release returns a pod that its ReplicaSet does not count. It stays in its Services, and is deleted with its Deployment.
func Release(p *corev1.Pod) *corev1.Pod {
	return relabel(p, appsv1.DefaultDeploymentUniqueLabelKey, ReleasedLabel, false)
}

// Readopt undoes Release. The ReplicaSet then deletes its least ready pod; the deletion cost decides a tie.
func Readopt(p *corev1.Pod) *corev1.Pod {
	p = relabel(p, ReleasedLabel, appsv1.DefaultDeploymentUniqueLabelKey, true)
	if !metav1.HasAnnotation(p.ObjectMeta, corev1.PodDeletionCost) {
		metav1.SetMetaDataAnnotation(&p.ObjectMeta, corev1.PodDeletionCost, "1")
	}
	return p
}

func relabel(p *corev1.Pod, from, to string, controlled bool) *corev1.Pod {
	p = p.DeepCopy()
	if owner := ReplicaSetOf(p); owner != nil {
		owner.Controller = &controlled
	}
	p.Labels[to] = p.Labels[from]
	delete(p.Labels, from)
	return p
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

// Refused reports whether a quota or a webhook keeps refusing a ReplicaSet's pods. It then gets its released pod back
// for a moment, which ends its back-off. That would grow to minutes before Kubernetes has even begun to act.
func Refused(set *appsv1.ReplicaSet, now time.Time) bool {
	return slices.ContainsFunc(set.Status.Conditions, func(c appsv1.ReplicaSetCondition) bool {
		return c.Type == appsv1.ReplicaSetReplicaFailure && c.Status == corev1.ConditionTrue && now.Sub(c.LastTransitionTime.Time) > probation
	})
}

// Admits reports whether a pod's selector, node affinity and tolerations allow a node.
func Admits(n *corev1.Node, p *corev1.Pod) bool {
	matches, _ := nodeaffinity.GetRequiredNodeAffinity(p).Match(n) // an invalid selector matches nothing
	_, tainted := scheduling.FindMatchingUntoleratedTaint(klog.Logger{}, n.Spec.Taints, p.Spec.Tolerations,
		func(t *corev1.Taint) bool { return t.Effect != corev1.TaintEffectPreferNoSchedule }, true)
	return matches && !tainted && !n.Spec.Unschedulable
}

// FreeResources is what a node has left for further pods. A replacement that finds none could preempt a pod that was unharmed.
type FreeResources corev1.ResourceList

// FreeResourcesOn returns the FreeResources of a node with these unfinished pods.
func FreeResourcesOn(n *corev1.Node, pods []corev1.Pod) FreeResources {
	r := FreeResources(n.Status.Allocatable)
	for _, p := range pods {
		r, _ = r.Without(&p)
	}
	return r
}

// Without returns what a pod leaves of the room, and whether it fits.
func (r FreeResources) Without(p *corev1.Pod) (rest FreeResources, fits bool) {
	requests := resource.PodRequests(p, resource.PodResourcesOptions{})
	one := requests[corev1.ResourcePods]
	one.Set(1)
	requests[corev1.ResourcePods] = one
	rest, fits = FreeResources{}, true
	maps.Copy(rest, r)
	for name, wanted := range requests {
		left := r[name].DeepCopy()
		left.Sub(wanted)
		rest[name], fits = left, fits && (left.Sign() >= 0 || wanted.IsZero())
	}
	return rest, fits
}

// preemptsDespiteRoom reports whether a pod outranks ordinary ones, and needs more of a node than FreeResources can tell.
func preemptsDespiteRoom(p *corev1.Pod) bool {
	s := &p.Spec
	if s.Priority == nil || *s.Priority <= 0 || s.PreemptionPolicy != nil && *s.PreemptionPolicy == corev1.PreemptNever {
		return false
	}
	hostPort := func(c corev1.Container) bool {
		return slices.ContainsFunc(c.Ports, func(port corev1.ContainerPort) bool { return port.HostPort != 0 })
	}
	return slices.ContainsFunc(slices.Concat(s.InitContainers, s.Containers), hostPort) || slices.ContainsFunc(avoided(s), func(others *metav1.LabelSelector) bool {
		selector, err := metav1.LabelSelectorAsSelector(others)
		return err != nil || selector.Empty() || !selector.Matches(labels.Set(p.Labels)) // its own replicas have its priority
	})
}

// avoided returns the selectors of the pods that can keep a pod off a node.
func avoided(s *corev1.PodSpec) (all []*metav1.LabelSelector) {
	if s.Affinity != nil && s.Affinity.PodAntiAffinity != nil {
		for _, term := range s.Affinity.PodAntiAffinity.RequiredDuringSchedulingIgnoredDuringExecution {
			all = append(all, term.LabelSelector)
		}
	}
	for _, c := range s.TopologySpreadConstraints {
		if c.WhenUnsatisfiable == corev1.DoNotSchedule {
			all = append(all, c.LabelSelector)
		}
	}
	return all
}
