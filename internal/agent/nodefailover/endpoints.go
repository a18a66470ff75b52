package nodefailover

import (
	"context"
	"net/http"
	"sync"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/hactl/hactl/internal/config"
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

// staysReady reports whether a pod is a Service's last endpoint, whose operator is not to replace it by a standby.
// That is more than a change of traffic, so it takes the level evict.
func (in *incident) staysReady(ctx context.Context, p *corev1.Pod, ns namespace, silent func(node string) bool) (bool, error) {
	last, err := ns.last()
	if err != nil || !last[p.UID] || in.Cluster.Failover() < config.FailoverEvict {
		return last[p.UID], err
	}
	if operated, err := in.operated(ctx, p); err != nil || !operated {
		return true, err
	}
	pods, err := ns.pods()
	return !failover.HasStandby(p, pods, silent), err
}

// operated reports whether an operator controls the pod, or its StatefulSet.
func (in *incident) operated(ctx context.Context, p *corev1.Pod) (bool, error) {
	name := failover.StatefulSetOf(p)
	if name == "" {
		return failover.Operated(p), nil
	}
	var set appsv1.StatefulSet
	err := in.api.Get(ctx, apiclient.StatefulSets.In(p.Namespace), name, &set)
	return failover.Operated(&set), apiclient.Ignore(err, http.StatusNotFound)
}
