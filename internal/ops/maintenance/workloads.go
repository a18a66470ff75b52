package maintenance

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/kube/drain"
)

// replicas counts the pods of a workload that have not ended.
type replicas struct{ ready, unready int }

// countReplicas counts the pods, on all nodes, of the workloads that are the keys of the map.
func (s *session) countReplicas(ctx context.Context, workloads map[string]int) (map[string]replicas, error) {
	counts, listed := map[string]replicas{}, map[string]bool{}
	for workload := range workloads {
		namespace, _, _ := strings.Cut(workload, "/")
		if listed[namespace] {
			continue
		}
		listed[namespace] = true
		pods, err := drain.PodsIn(ctx, s.api, namespace)
		if err != nil {
			return nil, fmt.Errorf("list the pods in %s: %w", namespace, err)
		}
		for _, p := range pods {
			n := counts[p.Workload()]
			switch {
			case !p.Moves(), p.Terminating():
			case p.Ready():
				n.ready++
			default:
				n.unready++
			}
			counts[p.Workload()] = n
		}
	}
	return counts, nil
}

// readyWorkloads returns the workloads that lose a ready pod with pods, and how many ready ones each has now.
func (s *session) readyWorkloads(ctx context.Context, pods []drain.Pod) (map[string]int, error) {
	workloads := map[string]int{}
	for _, p := range pods {
		if p.Moves() && p.Managed() && p.Ready() {
			workloads[p.Workload()] = 0
		}
	}
	counts, err := s.countReplicas(ctx, workloads)
	for workload := range workloads {
		workloads[workload] = counts[workload].ready
	}
	return workloads, err
}

// awaitWorkloads waits until the workloads have as many ready pods as before. One that was scaled down, replaced or
// deleted meanwhile has no pod to wait for. The node is uncordoned first, since a pod with a local volume can run
// nowhere else; the record stays, so that an interrupted command waits again.
func (s *session) awaitWorkloads(ctx context.Context, before map[string]int) (string, error) {
	hint := "it stays in maintenance. kubectl describe shows why; to go on without them: " + s.command("end")
	return "the evicted workloads are ready again", s.until(ctx, hint, func(ctx context.Context) (string, error) {
		if _, begun, err := s.uncordon(ctx); err != nil || !begun {
			return "", err
		}
		counts, err := s.countReplicas(ctx, before)
		var short []string
		for _, workload := range slices.Sorted(maps.Keys(before)) {
			if n := counts[workload]; n.ready < before[workload] && n.unready > 0 {
				short = append(short, fmt.Sprintf("%s has %d of %d pods ready", workload, n.ready, before[workload]))
			}
		}
		return summarize(short), err
	})
}
