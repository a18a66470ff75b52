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
	"k8s.io/apimachinery/pkg/types"

	"github.com/hactl/hactl/internal/failover"
	"github.com/hactl/hactl/internal/kube/apiclient"
)

// conclude returns the next write for a released pod on a silent node; nil if it is to wait.
func (in *incident) conclude(ctx context.Context, p *corev1.Pod, marked time.Time, silent func(node string) bool) (write, error) {
	set, err := replicaSet(ctx, in.api, p)
	switch {
	case err != nil:
		return nil, err
	case set == nil: // a rollout has ended it
		return remove(in.api, p), nil
	}
	pods, err := replicas(ctx, in.api, set)
	switch {
	case err != nil:
		return nil, err
	case failover.Refused(set, in.now()):
		return giveUp(in.api, p, pods, marked), nil
	case failover.Replaced(set, pods, silent, in.now()):
		return remove(in.api, p), nil
	case metav1.GetControllerOfNoCopy(p) == nil && deploymentOf(set) != nil: // 0.5.0 has released it
		return update(in.api, p, failover.Release(p, *deploymentOf(set))), nil
	}
	return nil, nil
}

// giveUp gives a pod back to a ReplicaSet that has these pods. A quota may have admitted some replacements, and those
// that are not ready must go before the old pods.
func giveUp(api *apiclient.Client, p *corev1.Pod, pods []corev1.Pod, marked time.Time) write {
	replacements := slices.DeleteFunc(pods, func(other corev1.Pod) bool { return !other.CreationTimestamp.After(marked) })
	return func(ctx context.Context) error {
		if err := makeExpendable(ctx, api, replacements); err != nil {
			return err
		}
		return update(api, p, failover.GiveUp(p, marked))(ctx)
	}
}

// readopt gives the released pods of the nodes that are back to their ReplicaSets.
func readopt(ctx context.Context, api *apiclient.Client, back func(node string) bool) error {
	pods, err := apiclient.List[corev1.Pod](ctx, api, apiclient.Pods, url.Values{"labelSelector": {failover.ReleasedLabel}})
	if err != nil {
		return fmt.Errorf("list the released pods: %w", err)
	}
	bySet := map[types.UID][]corev1.Pod{}
	for _, p := range pods {
		var set types.UID
		if owner := failover.ReplicaSetOf(&p); owner != nil {
			set = owner.UID
		}
		if p.DeletionTimestamp == nil && back(p.Spec.NodeName) {
			bySet[set] = append(bySet[set], p)
		}
	}
	var writes []write
	for _, returning := range bySet {
		writes = append(writes, func(ctx context.Context) error { return rejoin(ctx, api, returning) })
	}
	return apply(ctx, writes)
}

// rejoin first tells a ReplicaSet which pods to delete, and then gives it the returning ones.
func rejoin(ctx context.Context, api *apiclient.Client, returning []corev1.Pod) error {
	set, err := replicaSet(ctx, api, &returning[0])
	if err != nil {
		return err
	}
	if set == nil {
		return each(returning, func(p *corev1.Pod) error { return remove(api, p)(ctx) })
	}
	pods, err := replicas(ctx, api, set)
	if err != nil {
		return err
	}
	// A returning pod that is surplus itself gets a new version here. Its readoption conflicts once, and the next attempt succeeds.
	if err := makeExpendable(ctx, api, failover.Surplus(set, slices.Concat(returning, pods))); err != nil {
		return err
	}
	return each(returning, func(p *corev1.Pod) error { return update(api, p, failover.Readopt(p))(ctx) })
}

func makeExpendable(ctx context.Context, api *apiclient.Client, pods []corev1.Pod) error {
	return each(pods, func(p *corev1.Pod) error { return update(api, p, failover.Expendable(p))(ctx) })
}

// replicaSet returns nil if the pod has none.
func replicaSet(ctx context.Context, api *apiclient.Client, p *corev1.Pod) (set *appsv1.ReplicaSet, err error) {
	if owner := failover.ReplicaSetOf(p); owner != nil {
		err = api.Get(ctx, apiclient.ReplicaSets.In(p.Namespace), owner.Name, &set)
	}
	return set, apiclient.Ignore(err, http.StatusNotFound)
}

func replicas(ctx context.Context, api *apiclient.Client, set *appsv1.ReplicaSet) ([]corev1.Pod, error) {
	return apiclient.List[corev1.Pod](ctx, api, apiclient.Pods.In(set.Namespace), url.Values{"labelSelector": {metav1.FormatLabelSelector(set.Spec.Selector)}})
}

// remove deletes a released pod by its version, so that a master that has stalled deletes no readopted pod.
func remove(api *apiclient.Client, p *corev1.Pod) write {
	return func(ctx context.Context) error {
		return deletePod(ctx, api, p, metav1.DeleteOptions{Preconditions: &metav1.Preconditions{UID: &p.UID, ResourceVersion: &p.ResourceVersion}})
	}
}

// update writes a pod's new metadata, unless the pod has changed.
func update(api *apiclient.Client, old, p *corev1.Pod) write {
	return func(ctx context.Context) error {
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
}
