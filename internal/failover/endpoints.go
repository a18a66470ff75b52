package failover

import (
	"slices"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/hactl/hactl/internal/kube/conditions"
)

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

// FailOverAnnotation with the value "true" lets a pod leave its Service even as the last endpoint, if it HasStandby. A database's
// primary is always the last, and its operator promotes a standby only when it is no longer ready. That can take longer
// than a short break, and lose commits without synchronous replication, so only the pod's owner can decide.
const FailOverAnnotation = "hactl.dev/fail-over"

// HasStandby reports whether one of pods has the same controller as p, and is ready on a node that is heard.
func HasStandby(p *corev1.Pod, pods []corev1.Pod, silent func(node string) bool) bool {
	controller := metav1.GetControllerOfNoCopy(p)
	return controller != nil && slices.ContainsFunc(pods, func(other corev1.Pod) bool {
		its := metav1.GetControllerOfNoCopy(&other)
		return its != nil && its.UID == controller.UID && other.DeletionTimestamp == nil && !silent(other.Spec.NodeName) &&
			conditions.PodReady(&other)
	})
}
