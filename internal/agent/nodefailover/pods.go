package nodefailover

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/hactl/hactl/internal/failover"
	"github.com/hactl/hactl/internal/failover/fencer"
	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/internal/kube/conditions"
	"github.com/hactl/hactl/internal/status/event"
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

// running returns a node's pods that have not finished.
func running(ctx context.Context, api *apiclient.Client, node string) ([]corev1.Pod, error) {
	pods, err := apiclient.List[corev1.Pod](ctx, api, apiclient.Pods, apiclient.OnNode(node))
	if err != nil {
		return nil, fmt.Errorf("list the pods of node %s: %w", node, err)
	}
	return slices.DeleteFunc(pods, func(p corev1.Pod) bool { return conditions.PodFinished(&p) }), nil
}

// pods classifies those of the silent node.
func (in *incident) pods(ctx context.Context) (pods []failover.Pod, err error) {
	all, err := running(ctx, in.api, in.name)
	for i := range all {
		p, err := fencer.Classify(ctx, in.api, &all[i])
		if err != nil {
			return nil, err
		}
		pods = append(pods, p)
	}
	return pods, err
}

// setReady writes a pod's condition Ready, unless the pod has changed.
func (in *incident) setReady(ctx context.Context, p *corev1.Pod, status corev1.ConditionStatus, reason string) error {
	all := append(slices.DeleteFunc(slices.Clone(p.Status.Conditions), func(c corev1.PodCondition) bool { return c.Type == corev1.PodReady }),
		corev1.PodCondition{Type: corev1.PodReady, Status: status, Reason: reason, LastTransitionTime: metav1.NewTime(in.now())})
	return in.api.Do(ctx, http.MethodPatch, apiclient.Pods.In(p.Namespace).Named(p.Name)+"/status",
		object{"metadata": object{"resourceVersion": p.ResourceVersion}, "status": object{"conditions": all}}, nil)
}

// unready takes the pods out of their Services, except the last endpoints that must stay. It is done if there was none.
func (in *incident) unready(ctx context.Context, silent func(node string) bool) (done bool, err error) {
	pods, err := running(ctx, in.api, in.name)
	if err != nil {
		return false, err
	}
	pods = slices.DeleteFunc(pods, func(p corev1.Pod) bool { return !conditions.PodReady(&p) })
	namespaces := map[string]namespace{}
	for _, p := range pods {
		namespaces[p.Namespace] = in.namespace(ctx, p.Namespace, silent)
	}
	var left atomic.Bool
	err = each(pods, func(p *corev1.Pod) error {
		if stays, err := namespaces[p.Namespace].staysReady(p, silent); err != nil || stays {
			left.Store(true)
			return err
		}
		return in.setReady(ctx, p, corev1.ConditionFalse, reasonSilent)
	})
	return !left.Load(), err
}

// restore undoes unready for the pods that have run all along, which Kubernetes alone would have left ready.
func (in *incident) restore(ctx context.Context, n *corev1.Node) error {
	if slices.ContainsFunc(n.Spec.Taints, func(t corev1.Taint) bool { return t.Key == corev1.TaintNodeUnreachable }) {
		return nil // Kubernetes may be about to evict them, so a ReplicaSet should keep a ready replacement instead
	}
	brief := in.now().Sub(failover.MarkedAt(n.Spec.Taints)) < restoreWithin
	var alive corev1.PodList
	if !brief {
		short, cancel := context.WithTimeout(ctx, kubeletWithin)
		defer cancel()
		if err := in.api.Do(short, http.MethodGet, apiclient.Nodes.Named(in.name)+"/proxy/runningpods/", nil, &alive); err != nil {
			return err
		}
	}
	pods, err := running(ctx, in.api, in.name)
	if err != nil {
		return err
	}
	return each(pods, func(p *corev1.Pod) error {
		runs := brief || slices.ContainsFunc(alive.Items, func(a corev1.Pod) bool { return a.UID == p.UID && len(a.Spec.Containers) >= len(p.Spec.Containers) })
		if !runs || conditions.OfPod(p, corev1.PodReady).Reason != reasonSilent || conditions.OfPod(p, corev1.ContainersReady).Status != corev1.ConditionTrue {
			return nil
		}
		return in.setReady(ctx, p, corev1.ConditionTrue, "")
	})
}

func deletePod(ctx context.Context, api *apiclient.Client, p *corev1.Pod, options metav1.DeleteOptions) error {
	options.TypeMeta = metav1.TypeMeta{APIVersion: "v1", Kind: "DeleteOptions"}
	return api.Do(ctx, http.MethodDelete, apiclient.Pods.In(p.Namespace).Named(p.Name), options, nil)
}

// leftPods has the names of the pods that are left to Kubernetes.
type leftPods map[failover.Obstacle][]string

func (l leftPods) add(why failover.Obstacle, p failover.Pod) {
	if why != "" && why != failover.Unmanaged { // every node has DaemonSets' pods
		l[why] = append(l[why], p.Namespace+"/"+p.Name)
	}
}

// report records one event for each obstacle in a node's absence.
func (in *incident) report(left leftPods) {
	for _, why := range slices.Sorted(maps.Keys(left)) {
		if !slices.Contains(in.reported, why) {
			in.reported = append(in.reported, why)
			in.Record(event.Event{
				Source: "agent", Unit: "node/" + in.name, Action: "keep", Reason: string(why), Detail: "left to Kubernetes: " + strings.Join(left[why], ", "),
			})
		}
	}
}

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
