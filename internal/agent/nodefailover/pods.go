package nodefailover

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/failover"
	"github.com/hactl/hactl/internal/failover/fencer"
	"github.com/hactl/hactl/internal/kube/apiclient"
)

// reasonSilent is the reason in the conditions that are set on pods.
const reasonSilent = "NodeSilent"

// each calls f for all items, a few at a time, and returns the first error.
func each[T any](items []T, f func(*T) error) error {
	var g errgroup.Group
	g.SetLimit(8)
	for i := range items {
		g.Go(func() error { return apiclient.Ignore(f(&items[i]), http.StatusNotFound) })
	}
	return g.Wait()
}

// running returns the node's pods that have not finished.
func (in *incident) running(ctx context.Context) ([]corev1.Pod, error) {
	pods, err := apiclient.List[corev1.Pod](ctx, in.api, apiclient.Pods, url.Values{"fieldSelector": {"spec.nodeName=" + in.name}})
	if err != nil {
		return nil, fmt.Errorf("list the node's pods: %w", err)
	}
	return slices.DeleteFunc(pods, func(p corev1.Pod) bool { return failover.Finished(&p) }), nil
}

// pods returns those of one kind.
func (in *incident) pods(ctx context.Context, want failover.Kind) (pods []corev1.Pod, err error) {
	all, err := in.running(ctx)
	for _, p := range all {
		kind, err := fencer.KindOf(ctx, in.api, &p)
		if err != nil {
			return nil, fmt.Errorf("read the claims of pod %s/%s: %w", p.Namespace, p.Name, err)
		}
		if kind == want {
			pods = append(pods, p)
		}
	}
	return pods, err
}

func conditionOf(p *corev1.Pod, kind corev1.PodConditionType) corev1.PodCondition {
	if i := slices.IndexFunc(p.Status.Conditions, func(c corev1.PodCondition) bool { return c.Type == kind }); i >= 0 {
		return p.Status.Conditions[i]
	}
	return corev1.PodCondition{}
}

// set writes one of a pod's conditions, unless the pod has changed.
func (in *incident) set(ctx context.Context, p *corev1.Pod, kind corev1.PodConditionType, status corev1.ConditionStatus, reason string) error {
	all := append(slices.DeleteFunc(slices.Clone(p.Status.Conditions), func(c corev1.PodCondition) bool { return c.Type == kind }),
		corev1.PodCondition{Type: kind, Status: status, Reason: reason, LastTransitionTime: metav1.NewTime(in.now())})
	return in.api.Do(ctx, http.MethodPatch, apiclient.Pods.In(p.Namespace).Named(p.Name)+"/status",
		object{"metadata": object{"resourceVersion": p.ResourceVersion}, "status": object{"conditions": all}}, nil)
}

// unready takes the pods out of their Services, except a Service's last endpoints. It is done if there was none.
func (in *incident) unready(ctx context.Context, silent func(node string) bool) (done bool, err error) {
	pods, err := in.running(ctx)
	if err != nil {
		return false, err
	}
	pods = slices.DeleteFunc(pods, func(p corev1.Pod) bool { return conditionOf(&p, corev1.PodReady).Status != corev1.ConditionTrue })
	last := map[string]func() (map[types.UID]bool, error){}
	for _, p := range pods {
		last[p.Namespace] = sync.OnceValues(func() (map[types.UID]bool, error) {
			all, err := apiclient.List[discoveryv1.EndpointSlice](ctx, in.api, apiclient.EndpointSlices.In(p.Namespace), nil)
			return failover.LastEndpoints(all, silent), err
		})
	}
	var left atomic.Bool
	err = each(pods, func(p *corev1.Pod) error {
		if stays, err := last[p.Namespace](); err != nil || stays[p.UID] {
			left.Store(true)
			return err
		}
		return in.set(ctx, p, corev1.PodReady, corev1.ConditionFalse, reasonSilent)
	})
	return !left.Load(), err
}

// restore undoes unready.
func (in *incident) restore(ctx context.Context) error {
	pods, err := in.running(ctx)
	if err != nil {
		return err
	}
	return each(pods, func(p *corev1.Pod) error {
		if conditionOf(p, corev1.PodReady).Reason != reasonSilent || conditionOf(p, corev1.ContainersReady).Status != corev1.ConditionTrue {
			return nil
		}
		return in.set(ctx, p, corev1.PodReady, corev1.ConditionTrue, "")
	})
}

// evict deletes the replaceable pods, as Kubernetes would later. Their controllers replace them at once, and the
// objects stay until a kubelet has stopped them. It is done unless a pod tolerates a longer silence.
func (in *incident) evict(ctx context.Context, silence time.Duration) (done bool, err error) {
	pods, err := in.pods(ctx, failover.Replaceable)
	if err != nil {
		return false, err
	}
	pods = slices.DeleteFunc(pods, func(p corev1.Pod) bool { return failover.Stays(&p) == failover.Forever || p.DeletionTimestamp != nil })
	done = !slices.ContainsFunc(pods, func(p corev1.Pod) bool { return failover.Stays(&p) > silence })
	return done, each(pods, func(p *corev1.Pod) error {
		if failover.Stays(p) > silence {
			return nil
		}
		if err := in.set(ctx, p, corev1.DisruptionTarget, corev1.ConditionTrue, reasonSilent); err != nil {
			return err
		}
		return in.delete(ctx, p, nil)
	})
}

// move deletes the exclusive pods without waiting for a kubelet. It lists them before it makes sure that the node is
// given up, so that it never deletes one that has started after the node's return.
func (in *incident) move(ctx context.Context) error {
	pods, err := in.pods(ctx, failover.Exclusive)
	if err != nil {
		return err
	}
	var n corev1.Node
	if err := in.api.Get(ctx, apiclient.Nodes, in.name, &n); err != nil || failover.StageOf(n.Spec.Taints) != config.FailoverFence {
		return err
	}
	return each(pods, func(p *corev1.Pod) error {
		if !failover.Movable(p) {
			return nil
		}
		return in.delete(ctx, p, new(int64))
	})
}

// delete deletes this very pod, and not a successor with its name.
func (in *incident) delete(ctx context.Context, p *corev1.Pod, grace *int64) error {
	err := in.api.Do(ctx, http.MethodDelete, apiclient.Pods.In(p.Namespace).Named(p.Name), metav1.DeleteOptions{
		TypeMeta: metav1.TypeMeta{APIVersion: "v1", Kind: "DeleteOptions"}, Preconditions: &metav1.Preconditions{UID: &p.UID}, GracePeriodSeconds: grace,
	}, nil)
	return apiclient.Ignore(err, http.StatusConflict)
}
