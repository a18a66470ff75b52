package rollout

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/internal/ops/steps"
)

// podCheckEvery is the pause between two checks of a pod.
const podCheckEvery = 200 * time.Millisecond

// probeName names the objects that a master creates for a test.
func probeName(master string) string { return "hactl-upgrade-" + master }

// verifyWrite returns an error unless c's API server accepts a write. If a policy or a quota denies it,
// there is nothing to test; but a webhook that cannot be called may be the new version's fault.
func verifyWrite(ctx context.Context, c *apiclient.Client, master string) error {
	configMaps, name := apiclient.ConfigMaps.System(), probeName(master)
	err := create(ctx, c, configMaps, name, apiclient.Named(name))
	if err == nil {
		err = c.ForceDelete(ctx, configMaps, name)
	}
	obstacle := apiclient.ObstacleOf(err)
	if refusedByPolicy := obstacle != nil && !obstacle.Broken; err == nil || refusedByPolicy {
		return nil
	}
	return fmt.Errorf("it does not accept a write: %w", err)
}

// create creates an object. It first deletes one that an interrupted run may have left.
func create(ctx context.Context, c *apiclient.Client, r apiclient.Resource, name string, o any) error {
	if err := c.ForceDelete(ctx, r, name); err != nil {
		return err
	}
	return c.Create(ctx, r, o, nil)
}

// verifyScheduling returns an error unless the scheduler decides about a new pod. The pod never runs,
// because its image does not exist. If there are no nodes, or admission keeps the pod from the
// scheduler, there is nothing to test.
func verifyScheduling(ctx context.Context, c *apiclient.Client, master string) error {
	var nodes corev1.NodeList
	if err := c.Do(ctx, http.MethodGet, apiclient.Nodes.With("limit=1"), nil, &nodes); err != nil || len(nodes.Items) == 0 {
		return err
	}
	pods, name := apiclient.Pods.System(), probeName(master)
	probe := corev1.Pod{Name: name, Spec: corev1.PodSpec{
		Containers:                   []corev1.Container{{Name: "none", Image: "none.invalid/none", ImagePullPolicy: corev1.PullNever}},
		Tolerations:                  []corev1.Toleration{{Operator: corev1.TolerationOpExists}},
		AutomountServiceAccountToken: new(false),
		RestartPolicy:                corev1.RestartPolicyNever,
	}}
	if err := create(ctx, c, pods, name, probe); apiclient.Is(err, http.StatusForbidden) || apiclient.ObstacleOf(err) != nil {
		return nil
	} else if err != nil {
		return fmt.Errorf("create a pod: %w", err)
	}
	defer func() {
		after, cancel := context.WithTimeout(context.WithoutCancel(ctx), 10*time.Second)
		defer cancel()
		_ = c.ForceDelete(after, pods, name) // if this fails, the next run does it
	}()
	var err error
	if (steps.Wait{Every: podCheckEvery}).For(ctx, func(ctx context.Context) bool {
		var pod corev1.Pod
		err = c.Get(ctx, pods, name, &pod)
		return err == nil && settled(pod)
	}) {
		return nil
	}
	return fmt.Errorf("a new pod gets no node: %w", cmp.Or(err, context.Cause(ctx)))
}

// settled reports whether the scheduler has found a node, or that none fits, or is not asked.
func settled(p corev1.Pod) bool {
	s := p.Spec
	otherScheduler := s.SchedulerName != "" && s.SchedulerName != corev1.DefaultSchedulerName
	return s.NodeName != "" || len(s.SchedulingGates) > 0 || otherScheduler ||
		slices.ContainsFunc(p.Status.Conditions, func(c corev1.PodCondition) bool { return c.Reason == corev1.PodReasonUnschedulable })
}
