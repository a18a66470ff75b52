package nodefailover

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	schedulingv1 "k8s.io/api/scheduling/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/internal/failover"
	"github.com/hactl/hactl/internal/kube/apiclient"
)

// admitWithin limits a batch of writes to pods. They pass webhooks, which may run on the silent node.
const admitWithin = 3 * time.Second

const priorityClasses apiclient.Resource = "/apis/scheduling.k8s.io/v1/priorityclasses"

// write changes one pod.
type write func(context.Context) error

// ranked is a pod whose replacement would outrank others.
type ranked struct {
	failover.Pod
	priority int32
	release  write
}

// evict releases the replaceable pods from their ReplicaSets, and deletes those that are replaced. It is done when
// no pod waits for either.
func (in *incident) evict(ctx context.Context, a failover.Absence, silent func(node string) bool) (done bool, err error) {
	pods, err := in.pods(ctx)
	if err != nil {
		return false, err
	}
	classes, err := apiclient.List[schedulingv1.PriorityClass](ctx, in.api, priorityClasses, nil)
	if err != nil {
		return false, err
	}
	var writes []write
	var outranking []ranked
	nodes, left := in.schedulingNodes(), leftPods{}
	done = true
	for _, p := range pods {
		var next write
		obstacle := a.Obstacle(p)
		switch {
		case p.DeletionTimestamp != nil, p.Kind == failover.Exclusive && in.fences(): // the next stage decides
			continue
		case failover.Released(p.Pod):
			obstacle = ""
			next, err = in.conclude(ctx, p.Pod, a.Marked, silent)
		case obstacle != "":
		case !slices.ContainsFunc(nodes, func(n *corev1.Node) bool { return !silent(n.Name) && failover.Admits(n, p.Pod) }):
			obstacle = failover.NoNode
		default:
			next, obstacle, err = in.release(ctx, p.Pod)
			if priority, preempts := failover.Rank(p.Pod, classes); next != nil && preempts {
				outranking, next = append(outranking, ranked{p, priority, next}), nil
			}
		}
		if err != nil {
			return false, err
		}
		if next != nil {
			writes = append(writes, next)
		}
		left.add(obstacle, p)
		done = done && obstacle != "" && obstacle != failover.Tolerating && obstacle != failover.NoNode
	}
	defer in.report(left)
	err = apply(ctx, writes) // these do not wait for a census
	if len(outranking) == 0 || in.now().Before(in.nextCensus) {
		return done, err
	}
	in.nextCensus = in.now().Add(a.Silence / 2) // it reads every pod of the cluster
	return false, errors.Join(err, in.releaseRanked(ctx, outranking, pods, silent, left))
}

// release returns the write that releases a pod, or why it stays.
func (in *incident) release(ctx context.Context, p *corev1.Pod) (write, failover.Obstacle, error) {
	set, err := replicaSet(ctx, in.api, p)
	if err != nil || deploymentOf(set) == nil {
		return nil, failover.NoRollout, err
	}
	var d appsv1.Deployment
	if err := in.api.Get(ctx, apiclient.Deployments.In(p.Namespace), deploymentOf(set).Name, &d); err != nil {
		return nil, failover.NoRollout, apiclient.Ignore(err, http.StatusNotFound)
	}
	if obstacle := failover.Shape(p, set, &d); obstacle != "" {
		return nil, obstacle, nil
	}
	return update(in.api, p, failover.Release(p, *deploymentOf(set))), "", nil
}

// releaseRanked releases the pods whose replacements would gain nothing by a preemption. before are the node's pods as
// this step has found them. Those that were released by then have their replacements, which count instead.
func (in *incident) releaseRanked(ctx context.Context, pods []ranked, before []failover.Pod, silent func(node string) bool, left leftPods) error {
	unfinished := url.Values{"fieldSelector": {"status.phase!=Succeeded,status.phase!=Failed"}}
	tenants, err := apiclient.ListTrimmed(ctx, in.api, apiclient.Pods, unfinished, func(p corev1.Pod) failover.Tenant {
		leaving := silent(p.Spec.NodeName) && failover.Classify(&p, nil).Kind != failover.Resident
		replaced := slices.ContainsFunc(before, func(old failover.Pod) bool { return old.UID == p.UID && failover.Released(old.Pod) })
		return failover.TenantOf(&p, leaving && !replaced)
	})
	if err != nil {
		return err
	}
	var writes []write
	census := failover.NewCensus(in.schedulingNodes(), tenants)
	for _, p := range pods {
		if census.MayPreempt(p.Pod.Pod, p.priority) {
			left.add(failover.WouldPreempt, p.Pod)
		} else {
			writes = append(writes, p.release)
		}
	}
	return apply(ctx, writes)
}

func (c *Controller) schedulingNodes() (nodes []*corev1.Node) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, n := range c.nodes {
		nodes = append(nodes, n.scheduling)
	}
	return nodes
}

func deploymentOf(set *appsv1.ReplicaSet) *metav1.OwnerReference {
	if set == nil {
		return nil
	}
	if owner := metav1.GetControllerOf(set); owner != nil && owner.APIVersion == "apps/v1" && owner.Kind == "Deployment" {
		return owner
	}
	return nil
}

func apply(ctx context.Context, writes []write) error {
	ctx, cancel := context.WithTimeout(ctx, admitWithin)
	defer cancel()
	return each(writes, func(w *write) error { return (*w)(ctx) })
}
