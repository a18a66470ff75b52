package nodefailover

import (
	"context"
	"sync"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/hactl/hactl/internal/failover"
	"github.com/hactl/hactl/internal/kube/apiclient"
)

// namespace reads what decides about a namespace's endpoints once, and only if it is needed.
type namespace struct {
	last func() (map[types.UID]bool, error)
	pods func() ([]corev1.Pod, error)
}

func (in *incident) namespace(ctx context.Context, name string, silent func(node string) bool) namespace {
	return namespace{
		last: sync.OnceValues(func() (map[types.UID]bool, error) {
			all, err := apiclient.List[discoveryv1.EndpointSlice](ctx, in.api, apiclient.EndpointSlices.In(name), nil)
			return failover.LastEndpoints(all, silent), err
		}),
		pods: sync.OnceValues(func() ([]corev1.Pod, error) {
			return apiclient.List[corev1.Pod](ctx, in.api, apiclient.Pods.In(name), nil)
		}),
	}
}

// staysReady reports whether a pod is a Service's last endpoint, and is not to yield to a standby.
func (ns namespace) staysReady(p *corev1.Pod, silent func(node string) bool) (bool, error) {
	last, err := ns.last()
	if err != nil || !last[p.UID] || p.Annotations[failover.FailOverAnnotation] != "true" {
		return last[p.UID], err
	}
	pods, err := ns.pods()
	return !failover.HasStandby(p, pods, silent), err
}
