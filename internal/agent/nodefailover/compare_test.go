//go:build e2e

package nodefailover

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"slices"
	"strconv"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/failover"
	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/internal/kube/conditions"
	"github.com/hactl/hactl/test/apiserver"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

// With 0.5.0, seed 36 fills the silent node with replacements, 212 preempts a pod, and in 125 and 134 the node's return
// deletes a pod elsewhere. After a change of draw, TestMutantsAreCaught shows whether these seeds still find such faults.
var fewSeeds = []uint64{36, 125, 134, 212}

// HACTL_EVICT_SEEDS=N runs the first N seeds instead of a few. With it, -run /seed-7$ repeats one.
func TestEvictIsNoWorseThanOff(t *testing.T) {
	server, seeds := startControlPlane(t), fewSeeds
	if count := os.Getenv("HACTL_EVICT_SEEDS"); count != "" {
		seeds = nil
		for seed := range must.Get(strconv.ParseUint(count, 10, 64))(t) {
			seeds = append(seeds, seed)
		}
	}
	for _, seed := range seeds {
		t.Run(fmt.Sprint("seed-", seed), func(t *testing.T) {
			t.Parallel()
			compare(t, server, fmt.Sprint("s", seed), draw(seed))
		})
	}
	t.Run("a released pod", func(t *testing.T) { releasedPodHasAController(t, server) })
}

func compare(t *testing.T, server apiserver.Server, name string, s scenario) {
	t.Logf("%+v", s)
	off, evict := newWorld(t, server, name+"-off", s, config.FailoverOff), newWorld(t, server, name+"-evict", s, config.FailoverEvict)
	defer off.clear()
	defer evict.clear()
	for _, second := range []int{2, releasedBy, 17, changeAt, 23, 30, 36, unreachableAt, 57, 65, 100, 110, 350, 390} {
		if second >= s.lasts {
			break
		}
		off.advance(second)
		evict.advance(second)
		if second == releasedBy {
			evict.expectReplacements()
		}
		if second < s.evictionsBegin() {
			expectNoHarm(off, evict)
		}
	}
	off.heal()
	evict.heal()
	if s.lasts <= s.evictionsBegin() {
		expectNoHarm(off, evict)
	}
	if s.lasts > s.evictionsBegin() || s.change == rollout { // then chance decides who gets the last room, also with off
		for i := range 4 {
			for _, w := range []*world{off, evict} {
				w.addNode(len(s.spare)+i, 8)
				w.open(len(s.spare) + i)
			}
		}
	}
	testwait.For(t, "an end that is no worse than with off", patience, func() error { return worseEnd(off, evict) })
}

// expectReplacements checks that the masters have acted, since doing nothing would be no worse, either.
func (w *world) expectReplacements() {
	for i, load := range w.workloads {
		released := slices.DeleteFunc(podsOf(i, w.pods), func(p corev1.Pod) bool { return !failover.Released(&p) })
		if w.ordinary(load) && len(released) != load.podsOn(0) {
			w.t.Fatalf("slow: only %d pods of the ordinary %s are released after %d s", len(released), app(i), w.second)
		}
	}
}

// expectNoHarm holds until Kubernetes evicts pods itself. Whom their replacements preempt is a matter of chance.
func expectNoHarm(off, evict *world) {
	for i, load := range evict.workloads {
		asked := 0
		switch {
		case i > 0:
		case evict.change == rollout:
			continue
		case evict.change == scaleDown:
			asked = 1
		}
		if got, want := evict.lost(i), max(off.lost(i), asked); got > want {
			evict.t.Fatalf("bystander: at %d s (cut off: %v), %s has lost %d pods on other nodes, and %d with off", evict.second, evict.cut, app(i), got, want)
		}
		if got, want := evict.created(i), off.created(i)+load.podsOn(0); got > want {
			evict.t.Fatalf("flood: at %d s, %s has had %d pods, want at most %d", evict.second, app(i), got, want)
		}
		grows := i == 0 && evict.change == scaleUp
		if got := evict.stranded(i); evict.cut && !grows && got > load.podsOn(0) {
			evict.t.Fatalf("stranded: at %d s, %s has %d pods on the silent node", evict.second, app(i), got)
		}
	}
}

func (w *world) lost(workload int) int {
	return len(slices.DeleteFunc(podsOf(workload, w.bystanders), func(old corev1.Pod) bool {
		return slices.ContainsFunc(podsOf(workload, w.pods), func(p corev1.Pod) bool { return p.UID == old.UID })
	}))
}

func (w *world) created(workload int) int {
	return len(slices.DeleteFunc(slices.Collect(maps.Values(w.seen)), func(p corev1.Pod) bool { return p.Labels["app"] != app(workload) }))
}

func (w *world) stranded(workload int) int {
	return len(slices.DeleteFunc(podsOf(workload, w.pods), func(p corev1.Pod) bool { return p.Spec.NodeName != w.node(0) }))
}

func (w *world) ready(workload int) int {
	return len(slices.DeleteFunc(podsOf(workload, w.pods), func(p corev1.Pod) bool { return !conditions.PodReady(&p) }))
}

func worseEnd(off, evict *world) error {
	off.second, evict.second = off.second+100, evict.second+100
	errs := []error{off.unrest(), evict.unrest()}
	for i, d := range list[appsv1.Deployment](evict, apiclient.Deployments) {
		if got, want := evict.ready(i), min(off.ready(i), int(*d.Spec.Replicas)); got < want {
			errs = append(errs, fmt.Errorf("%s has %d ready pods, and %d with off", d.Name, got, want))
		}
	}
	plain := list[policyv1.PodDisruptionBudget](off, apiclient.DisruptionBudgets)
	for i, b := range list[policyv1.PodDisruptionBudget](evict, apiclient.DisruptionBudgets) {
		if b.Status.DisruptionsAllowed == 0 && plain[i].Status.DisruptionsAllowed > 0 {
			errs = append(errs, fmt.Errorf("the budget of %s forbids a drain", b.Name))
		}
	}
	if slices.ContainsFunc(evict.pods, func(p corev1.Pod) bool { return failover.Released(&p) }) {
		errs = append(errs, errors.New("a pod is still released"))
	}
	return errors.Join(errs...)
}

// The first pod is released as 0.5.0 did it, and the second by this release.
func releasedPodHasAController(t *testing.T, server apiserver.Server) {
	t.Parallel()
	s := scenario{spare: []int{0, 8, 8}, workloads: []workload{{on: []int{0, 0, 1}, budget: "maxUnavailable: 1"}}, quota: -1, lasts: 25}
	w := newWorld(t, server, "drain", s, config.FailoverEvict)
	defer w.clear()
	before := slices.Clone(w.pods)
	w.advance(2)
	owner, hash := before[0].OwnerReferences[0], appsv1.DefaultDeploymentUniqueLabelKey
	owner.Controller = new(false)
	must.Do(t, w.api.Patch(t.Context(), apiclient.Pods.In(w.name), before[0].Name, object{"metadata": object{
		"ownerReferences": []metav1.OwnerReference{owner}, "labels": object{hash: nil, failover.ReleasedLabel: before[0].Labels[hash]},
	}}))
	w.advance(releasedBy)
	if w.expectReplacements(); w.ready(0) != 3 {
		t.Fatalf("%d pods are ready after %d s", w.ready(0), w.second)
	}
	testwait.For(t, "the budget to count three of three pods", patience, func() error {
		b := list[policyv1.PodDisruptionBudget](w, apiclient.DisruptionBudgets)[0].Status
		if b.ExpectedPods != 3 || b.CurrentHealthy != 3 || b.DisruptionsAllowed != 1 {
			return fmt.Errorf("%+v", b)
		}
		return nil
	})
	drain := exec.CommandContext(t.Context(), filepath.Join(server.Bin, "kubectl"), "--kubeconfig="+server.Kubeconfig, "--cache-dir="+t.TempDir(),
		"drain", "--dry-run=server", "--timeout=3m", w.node(0))
	if out, err := drain.CombinedOutput(); err != nil {
		t.Errorf("kubectl drain: %v\n%s", err, out)
	}
	w.heal()
	if !slices.EqualFunc(w.pods, before, func(a, b corev1.Pod) bool {
		return a.UID == b.UID && reflect.DeepEqual(a.OwnerReferences, b.OwnerReferences) &&
			maps.Equal(a.Labels, b.Labels) && maps.Equal(a.Annotations, b.Annotations)
	}) {
		t.Errorf("after the node's return, the pods are\n%v\nwant\n%v", w.pods, before)
	}
}
