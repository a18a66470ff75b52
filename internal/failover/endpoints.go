package failover

import (
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/apimachinery/pkg/types"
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
