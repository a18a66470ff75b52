package failover

import (
	"math"
	"slices"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
)

// Kind says whether a pod may run twice.
type Kind int

// The kinds of pods.
const (
	Exclusive   Kind = iota // it must not: a StatefulSet's, an operator's, or one with a volume for one node
	Replaceable             // it may: a Deployment's or a Job's
	Resident                // nothing would start it elsewhere: a DaemonSet's, a static or a bare one
)

// KindOf returns a pod's kind. shared reports whether several nodes may mount a claim.
func KindOf(p *corev1.Pod, shared func(claim string) bool) Kind {
	var controller string
	if o := metav1.GetControllerOfNoCopy(p); o != nil {
		controller = o.APIVersion + " " + o.Kind
	}
	_, orphan := p.Labels[appsv1.StatefulSetPodNameLabel]
	switch {
	case controller == "apps/v1 DaemonSet" || controller == "v1 Node":
		return Resident
	case orphan || slices.ContainsFunc(p.Spec.Volumes, func(v corev1.Volume) bool {
		return v.PersistentVolumeClaim != nil && !shared(v.PersistentVolumeClaim.ClaimName) || v.ISCSI != nil || v.FC != nil
	}):
		return Exclusive
	case controller == "":
		return Resident
	case controller == "apps/v1 ReplicaSet" || controller == "v1 ReplicationController" || controller == "batch/v1 Job":
		return Replaceable
	}
	return Exclusive
}

// Finished reports whether a pod has ended for good.
func Finished(p *corev1.Pod) bool {
	return p.Status.Phase == corev1.PodSucceeded || p.Status.Phase == corev1.PodFailed
}

// Pinned reports whether a pod writes to a directory of its node. Elsewhere it would begin without that data.
func Pinned(p *corev1.Pod) bool {
	for _, c := range slices.Concat(p.Spec.InitContainers, p.Spec.Containers) {
		for _, m := range c.VolumeMounts {
			if !m.ReadOnly && slices.ContainsFunc(p.Spec.Volumes, func(v corev1.Volume) bool { return v.Name == m.Name && v.HostPath != nil }) {
				return true
			}
		}
	}
	return false
}

// Forever is how long a pod stays that the masters never delete.
const Forever = time.Duration(math.MaxInt64)

// defaultToleration is what the API server gives a pod that does not say how long it stays on an unreachable node.
const defaultToleration = 300

// Stays returns for how long a pod stays on a silent node, as far as that does not depend on its Kind.
func Stays(p *corev1.Pod) (d time.Duration) {
	if metav1.GetControllerOfNoCopy(p) == nil || Pinned(p) {
		return Forever
	}
	for _, t := range p.Spec.Tolerations {
		switch s := t.TolerationSeconds; {
		case t.Key != "" && t.Key != corev1.TaintNodeUnreachable, t.Effect != "" && t.Effect != corev1.TaintEffectNoExecute:
		case s == nil || *s > int64(Forever/time.Second):
			return Forever
		case *s > 0 && *s != defaultToleration:
			d = max(d, time.Duration(*s)*time.Second)
		}
	}
	return d
}

// Movable reports whether the masters delete an exclusive pod of a node that they give up. The answer must not depend
// on the time, so that all masters agree. So a pod with a longer toleration of its own is left to Kubernetes.
func Movable(p *corev1.Pod) bool { return Stays(p) <= EvictAfter }

// LastEndpoints returns the pods of those Services that have no ready endpoint except on silent nodes. all are the
// EndpointSlices of one namespace.
func LastEndpoints(all []discoveryv1.EndpointSlice, silent func(node string) bool) map[types.UID]bool {
	served, doubtful := map[string]bool{}, map[string][]types.UID{}
	for _, s := range all {
		service := s.Labels[discoveryv1.LabelServiceName]
		for _, e := range s.Endpoints {
			switch {
			case e.Conditions.Ready != nil && !*e.Conditions.Ready:
			case e.NodeName == nil || !silent(*e.NodeName):
				served[service] = true
			case e.TargetRef != nil:
				doubtful[service] = append(doubtful[service], e.TargetRef.UID)
			}
		}
	}
	last := map[types.UID]bool{}
	for service, pods := range doubtful {
		for _, uid := range pods {
			last[uid] = last[uid] || !served[service]
		}
	}
	return last
}
