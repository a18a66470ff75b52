package nodefailover

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"time"

	jsonpatch "gopkg.in/evanphx/json-patch.v4"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/internal/failover"
	"github.com/hactl/hactl/internal/kube/apiclient"
)

const (
	// admitWithin limits a batch of writes to pods. They pass webhooks, which may run on the silent node.
	admitWithin = 3 * time.Second
	// candidates is on how many nodes one attempt looks for room for a pod. The next attempt tries others.
	candidates = 10
)

// write changes one pod.
type write func(context.Context) error

// evict releases the replaceable pods from their ReplicaSets, and deletes those that are replaced. It is done when
// no pod waits for either.
func (in *incident) evict(ctx context.Context, a failover.Absence, silent func(node string) bool) (done bool, err error) {
	pods, err := in.pods(ctx)
	if err != nil {
		return false, err
	}
	var writes []write
	rooms, left := map[string]failover.FreeResources{}, leftPods{}
	done = true
	for _, p := range pods {
		var next write
		obstacle := a.Obstacle(p)
		switch {
		case p.DeletionTimestamp != nil, p.Kind == failover.Exclusive && in.fences(): // the next stage decides
			continue
		case failover.Released(p.Pod):
			obstacle = ""
			next, err = in.conclude(ctx, p.Pod, silent)
		case obstacle == "":
			obstacle, err = in.reserve(ctx, p.Pod, rooms, silent)
			next = func(ctx context.Context) error { return update(ctx, in.api, p.Pod, failover.Release(p.Pod)) }
		}
		if err != nil {
			return false, err
		}
		if obstacle == "" && next != nil {
			writes = append(writes, next)
		}
		left.add(obstacle, p)
		done = done && obstacle != "" && obstacle != failover.Tolerating && obstacle != failover.NoRoom
	}
	in.report(left)
	ctx, cancel := context.WithTimeout(ctx, admitWithin)
	defer cancel()
	return done, each(writes, func(w *write) error { return (*w)(ctx) })
}

// reserve takes room for a pod's replacement out of rooms, or returns why it gets none.
func (in *incident) reserve(ctx context.Context, p *corev1.Pod, rooms map[string]failover.FreeResources, silent func(node string) bool) (failover.Obstacle, error) {
	set, err := in.replicaSet(ctx, p)
	owner := metav1.GetControllerOfNoCopy(set)
	if err != nil || owner == nil || owner.APIVersion != "apps/v1" || owner.Kind != "Deployment" {
		return failover.NoRollout, err
	}
	var d appsv1.Deployment
	if err := in.api.Get(ctx, apiclient.Deployments.In(p.Namespace), owner.Name, &d); err != nil || !failover.Surges(&d) {
		return failover.NoRollout, apiclient.Ignore(err, http.StatusNotFound)
	}
	if set.Spec.Template.Spec.NodeName != "" || failover.Refused(set, in.now()) {
		return failover.NoRoom, nil
	}
	for _, n := range in.admitting(p, silent) {
		if _, known := rooms[n.Name]; !known {
			others, err := running(ctx, in.api, n.Name)
			if err != nil {
				return "", err
			}
			rooms[n.Name] = failover.FreeResourcesOn(n, others)
		}
		if rest, fits := rooms[n.Name].Without(p); fits {
			rooms[n.Name] = rest
			return "", nil
		}
	}
	return failover.NoRoom, nil
}

// admitting returns some of the heard nodes on which a pod may run, in no order.
func (c *Controller) admitting(p *corev1.Pod, silent func(node string) bool) (nodes []*corev1.Node) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for name, n := range c.nodes {
		if len(nodes) < candidates && !silent(name) && failover.Admits(n.scheduling, p) {
			nodes = append(nodes, n.scheduling)
		}
	}
	return nodes
}

// replicaSet returns an empty one if the pod has none.
func (in *incident) replicaSet(ctx context.Context, p *corev1.Pod) (*appsv1.ReplicaSet, error) {
	set, owner := &appsv1.ReplicaSet{}, failover.ReplicaSetOf(p)
	if owner == nil {
		return set, nil
	}
	return set, apiclient.Ignore(in.api.Get(ctx, apiclient.ReplicaSets.In(p.Namespace), owner.Name, set), http.StatusNotFound)
}

// conclude returns the write that ends a pod's release; nil if it is to wait.
func (in *incident) conclude(ctx context.Context, p *corev1.Pod, silent func(node string) bool) (write, error) {
	set, err := in.replicaSet(ctx, p)
	if err != nil || set.Spec.Selector == nil {
		return nil, err
	}
	if failover.Refused(set, in.now()) {
		return func(ctx context.Context) error { return update(ctx, in.api, p, failover.Readopt(p)) }, nil
	}
	pods, err := apiclient.List[corev1.Pod](ctx, in.api, apiclient.Pods.In(p.Namespace), url.Values{"labelSelector": {metav1.FormatLabelSelector(set.Spec.Selector)}})
	if err != nil || !failover.Replaced(set, pods, silent, in.now()) {
		return nil, err
	}
	return func(ctx context.Context) error { // by its version, so that a master that has stalled deletes no readopted pod
		return in.delete(ctx, p, metav1.DeleteOptions{Preconditions: &metav1.Preconditions{UID: &p.UID, ResourceVersion: &p.ResourceVersion}})
	}, nil
}

// readopt gives the released pods of the nodes that are back to their ReplicaSets.
func readopt(ctx context.Context, api *apiclient.Client, back func(node string) bool) error {
	pods, err := apiclient.List[corev1.Pod](ctx, api, apiclient.Pods, url.Values{"labelSelector": {failover.ReleasedLabel}})
	if err != nil {
		return fmt.Errorf("list the released pods: %w", err)
	}
	pods = slices.DeleteFunc(pods, func(p corev1.Pod) bool { return p.DeletionTimestamp != nil || !back(p.Spec.NodeName) })
	ctx, cancel := context.WithTimeout(ctx, admitWithin)
	defer cancel()
	return each(pods, func(p *corev1.Pod) error { return update(ctx, api, p, failover.Readopt(p)) })
}

// update writes a pod's new metadata, unless the pod has changed.
func update(ctx context.Context, api *apiclient.Client, old, p *corev1.Pod) error {
	unversioned := old.ObjectMeta
	unversioned.ResourceVersion = "" // so that the patch names the version
	before, errBefore := json.Marshal(unversioned)
	after, errAfter := json.Marshal(p.ObjectMeta)
	patch, err := jsonpatch.CreateMergePatch(before, after)
	if err := errors.Join(errBefore, errAfter, err); err != nil {
		return err
	}
	return api.Do(ctx, http.MethodPatch, apiclient.Pods.In(p.Namespace).Named(p.Name), object{"metadata": json.RawMessage(patch)}, nil)
}
