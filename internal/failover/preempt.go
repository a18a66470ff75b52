package failover

import (
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	schedulingv1 "k8s.io/api/scheduling/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/component-helpers/resource"
	scheduling "k8s.io/component-helpers/scheduling/corev1"
	"k8s.io/component-helpers/scheduling/corev1/nodeaffinity"
	"k8s.io/klog/v2"
)

// Admits reports whether a pod's selector, node affinity and tolerations allow a node.
func Admits(n *corev1.Node, p *corev1.Pod) bool {
	matches, _ := nodeaffinity.GetRequiredNodeAffinity(p).Match(n) // an invalid selector matches nothing
	_, tainted := scheduling.FindMatchingUntoleratedTaint(klog.Logger{}, n.Spec.Taints, p.Spec.Tolerations,
		func(t *corev1.Taint) bool { return t.Effect != corev1.TaintEffectPreferNoSchedule }, true)
	return matches && !tainted && !n.Spec.Unschedulable
}

// Rank returns the priority of a pod's replacement, and whether the classes let it preempt any pod.
// A class may have changed since the pod was made.
func Rank(p *corev1.Pod, classes []schedulingv1.PriorityClass) (priority int32, preempts bool) {
	lowest, policy := int32(0), corev1.PreemptLowerPriority
	for _, c := range classes {
		byDefault := c.GlobalDefault && p.Spec.PriorityClassName == ""
		if byDefault || c.Name == p.Spec.PriorityClassName {
			priority, policy = c.Value, *c.PreemptionPolicy // the API server gives each class a policy
		}
		lowest = min(lowest, c.Value)
	}
	return priority, priority > lowest && policy != corev1.PreemptNever
}

// Tenant is what a Census keeps of a pod.
type Tenant struct {
	node     string
	priority int32
	labels   labels.Set
	avoids   []labels.Selector
	requests amounts
	seeking  *corev1.Pod // only if the pod, or its replacement, is about to look for a node
}

// TenantOf returns the Tenant of an unfinished pod. leaving says that the pod is about to be replaced.
func TenantOf(p *corev1.Pod, leaving bool) Tenant {
	requests := amountsOf(resource.PodRequests(p, resource.PodResourcesOptions{UseStatusResources: true}))
	requests[corev1.ResourcePods] = 1000
	t := Tenant{node: p.Spec.NodeName, priority: scheduling.PodPriority(p), labels: p.Labels, avoids: avoided(p), requests: requests}
	if leaving || t.node == "" {
		t.seeking = p
	}
	return t
}

func (t Tenant) repels(other Tenant) bool {
	return slices.ContainsFunc(t.avoids, func(s labels.Selector) bool { return s.Matches(other.labels) })
}

// Census knows where a preemption would help a pod. It does not say where a pod will go.
type Census []site

type site struct {
	node    *corev1.Node
	tenants []Tenant
	free    amounts
	worst   amounts // what is free if every pod that looks for a node comes here; it can be negative
}

// NewCensus returns the Census of a cluster.
func NewCensus(nodes []*corev1.Node, tenants []Tenant) (c Census) {
	byNode := map[string][]Tenant{}
	for _, t := range tenants {
		byNode[t.node] = append(byNode[t.node], t)
	}
	seekers := slices.DeleteFunc(slices.Clone(tenants), func(t Tenant) bool { return t.seeking == nil })
	for _, n := range nodes {
		s := site{node: n, tenants: byNode[n.Name], free: amountsOf(n.Status.Allocatable)}
		for _, t := range s.tenants {
			s.free.take(t.requests)
		}
		s.worst = maps.Clone(s.free)
		for _, t := range seekers {
			if s.free.cover(t.requests) && Admits(n, t.seeking) {
				s.worst.take(t.requests)
			}
		}
		c = append(c, s)
	}
	return c
}

// MayPreempt reports whether a pod of lower priority is in the way of a leaving pod's replacement on any node.
// The pod's own node counts, since it may return while the replacement waits.
func (c Census) MayPreempt(p *corev1.Pod, priority int32) bool {
	next := TenantOf(p, true)
	attaches := slices.ContainsFunc(p.Spec.Volumes, func(v corev1.Volume) bool { return v.PersistentVolumeClaim != nil || v.Ephemeral != nil })
	return slices.ContainsFunc(c, func(s site) bool {
		if s.node.Name != next.node && !Admits(s.node, p) {
			return false
		}
		tight := attaches || !s.free.cover(next.requests) // a node also has a limit of volumes
		for name := range next.requests {
			tight = tight || s.worst[name] < 0
		}
		return slices.ContainsFunc(s.tenants, func(t Tenant) bool {
			inTheWay := tight || next.repels(t) || t.repels(next)
			return t.priority < priority && inTheWay
		})
	})
}

// amounts are resources in thousandths.
type amounts map[corev1.ResourceName]int64

func amountsOf(list corev1.ResourceList) amounts {
	a := amounts{}
	for name, quantity := range list {
		a[name] = quantity.MilliValue()
	}
	return a
}

func (a amounts) take(b amounts) {
	for name, amount := range b {
		a[name] -= amount
	}
}

func (a amounts) cover(b amounts) bool {
	for name, amount := range b {
		if a[name] < amount {
			return false
		}
	}
	return true
}
