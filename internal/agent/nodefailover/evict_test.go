package nodefailover

import (
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/internal/failover"
)

func released(t *testing.T) *cluster {
	c := newCluster(t, "evict")
	c.alive = slices.Clone(c.pods)
	c.after(0, silent(2), out)
	c.after(time.Minute, silent(60), evicted)
	return c
}

func (c *cluster) startOnN2() {
	c.with(func() {
		c.others = []corev1.Pod{podOf("new", "ReplicaSet")}
		c.others[0].Spec.NodeName, c.others[0].CreationTimestamp.Time = "n2", c.time
		c.others[0].Status.Conditions[1].LastTransitionTime.Time = c.time
	})
}

func TestAPodIsOnlyDeletedWhenItIsReplaced(t *testing.T) {
	c := released(t)
	c.after(time.Minute, silent(120), evicted)
	c.startOnN2()
	c.after(10*time.Second, silent(130), evicted) // it may still crash
	clear(c.incidents)                            // another master leads
	c.after(time.Minute, silent(180), "evict web:deleted db:unready only")
}

func TestARefusalEndsAPodsTurn(t *testing.T) {
	c := released(t)
	c.with(func() {
		c.failures = []object{{"type": "ReplicaFailure", "status": "True", "lastTransitionTime": c.time}}
	})
	c.after(10*time.Second, silent(70), evicted)
	for range 2 {
		c.after(time.Minute, silent(130), "evict web:unready db:unready only")
	}
	c.with(func() { c.failures = nil })
	clear(c.incidents) // another master leads
	for range 2 {
		c.after(time.Minute, silent(3600), "evict web:unready db:unready only")
	}
	c.after(0, heard, healthy)
	c.after(time.Second, silent(2), out)
	c.after(time.Minute, silent(60), evicted)
}

// A quota may have room for only some replacements. If these are not ready, they must go, and not the old pods.
func TestAReplacementIsExpendableBeforeARefusedPodReturns(t *testing.T) {
	c := released(t)
	c.startOnN2()
	c.with(func() {
		c.others = append(c.others, podOf("older", "ReplicaSet")) // a write to this pod would conflict
		c.failures = []object{{"type": "ReplicaFailure", "status": "True", "lastTransitionTime": c.time}}
		c.before = func(r *http.Request) bool { return strings.HasSuffix(r.URL.Path, "/pods/new") } // a webhook is down
	})
	c.after(time.Minute, silent(120), evicted)
	c.with(func() { c.before = nil })
	c.after(time.Minute, silent(180), "evict web:unready db:unready only")
	if got := c.others[0].Annotations; !strings.HasPrefix(got[corev1.PodDeletionCost], "-") {
		t.Errorf("the replacement has %v", got)
	}
}

func TestNothingIsReleasedWhileTooManyNodesAreSilent(t *testing.T) {
	c := newCluster(t, "evict")
	c.pods[0].Spec.NodeSelector = map[string]string{"only": "n1"}
	c.after(0, silent(2), out)
	c.after(time.Minute, silent(60), "evict web:unready db:unready only")
	c.with(func() { c.pods[0].Spec.NodeSelector = nil })
	c.after(time.Minute, failover.Verdict{Silent: true, For: time.Hour, Mass: true}, "evict web:unready db:unready only")
	c.after(time.Minute, silent(3600), evicted)
}

func TestAPodOfHighPriorityLeavesWhenThereIsRoom(t *testing.T) {
	c, censuses := newCluster(t, "evict"), 0
	c.pods[0].Spec.PriorityClassName = "high"
	c.startOnN2()
	c.before = func(r *http.Request) bool {
		censuses += strings.Count(r.URL.RawQuery, "Succeeded")
		return false
	}
	c.after(0, silent(2), out)
	c.after(time.Minute, silent(60), "evict web:unready db:unready only")
	c.with(func() { c.others = nil })
	c.after(10*time.Second, silent(70), "evict web:unready db:unready only")
	c.after(time.Minute, silent(130), evicted)
	if censuses != 2 {
		t.Errorf("all pods were listed %d times", censuses)
	}
}

func TestAReplacementIsExpendableBeforeThePodReturns(t *testing.T) {
	c := released(t)
	c.startOnN2()
	c.with(func() { c.before = func(r *http.Request) bool { return strings.HasSuffix(r.URL.Path, "/pods/new") } }) // a webhook is down
	c.after(0, heard, "web:released db only")
	c.with(func() { c.before = nil })
	c.sweep(t.Context(), nil)
	c.after(0, failover.Verdict{}, healthy)
	if old, replacement := c.pods[0].Annotations, c.others[0].Annotations; len(old) > 0 || !strings.HasPrefix(replacement[corev1.PodDeletionCost], "-") {
		t.Errorf("the pod has %v, and its replacement %v", old, replacement)
	}
}

func TestAReleasedPodEndsWithItsReplicaSet(t *testing.T) {
	for want, v := range map[string]failover.Verdict{"evict web:deleted db:unready only": silent(120), "web:deleted db only": heard} {
		c := released(t)
		c.with(func() { c.rolledOut = true })
		c.after(time.Minute, v, want)
	}
}

func TestAStalledMasterDeletesNoReadoptedPod(t *testing.T) {
	c := released(t)
	c.startOnN2()
	c.with(func() {
		c.before = func(r *http.Request) bool {
			if r.Method == http.MethodDelete {
				c.pods[0] = *failover.Readopt(&c.pods[0])
				c.pods[0].ResourceVersion = "2"
			}
			return false
		}
	})
	c.after(time.Minute, silent(120), "evict web:unready db:unready only")
}

func TestAReleasedPodReturnsWithItsNode(t *testing.T) {
	released(t).after(0, heard, healthy)

	c := released(t)
	c.sweep(t.Context(), map[string]failover.Verdict{"n1": {Marked: true}})
	c.with(func() { c.before = func(r *http.Request) bool { return strings.HasSuffix(r.URL.Path, "/pods/web") } }) // a webhook is down
	c.after(0, heard, "web:released db only")
	c.with(func() { c.before = nil })
	c.sweep(t.Context(), nil)
	c.after(0, failover.Verdict{}, healthy)
}

func TestAPodThatKubernetesMayEvictDisplacesNoReplacement(t *testing.T) {
	c := released(t)
	c.with(func() {
		c.node.Spec.Taints = append(c.node.Spec.Taints, corev1.Taint{Key: corev1.TaintNodeUnreachable, Value: "theirs"})
	})
	c.after(0, heard, "theirs web:unready db:unready only")
}

func TestPodsThatAreLeftToKubernetes(t *testing.T) {
	for why, change := range map[failover.Obstacle]func(*cluster){
		failover.NoRollout:  func(c *cluster) { c.strategy["rollingUpdate"] = object{"maxSurge": "0%"} },
		failover.NoNode:     func(c *cluster) { c.pods[0].Spec.NodeSelector = map[string]string{"only": "n1"} },
		failover.HadItsTurn: func(c *cluster) { c.pods[0].CreationTimestamp.Time = c.time.Add(time.Second) },
		failover.ToleratesMark: func(c *cluster) {
			c.pods[0].Spec.Tolerations = []corev1.Toleration{{Operator: "Exists", Effect: "NoSchedule"}}
		},
		failover.WouldPreempt: func(c *cluster) { c.pods[0].Spec.PriorityClassName = "high"; c.startOnN2() },
		failover.WouldFailJob: func(c *cluster) {
			c.pods[0].OwnerReferences[0].APIVersion, c.pods[0].OwnerReferences[0].Kind = "batch/v1", "Job"
		},
	} {
		c := newCluster(t, "evict")
		change(c)
		c.after(0, silent(2), out)
		c.after(time.Minute, silent(60), "evict web:unready db:unready only")
		if got := c.incidents["n1"].reported; !slices.Contains(got, why) {
			t.Errorf("it says %q, want %q", got, why)
		}
	}
}

func TestTheAPIServersDefaultTolerationIsNotThePodsOwn(t *testing.T) {
	c := newCluster(t, "fence")
	c.proven, c.Cluster.APIServer.ExtraArgs = true, map[string]string{"default-unreachable-toleration-seconds": "30"}
	for i := range c.pods {
		c.pods[i].Spec.Tolerations = []corev1.Toleration{{Key: corev1.TaintNodeUnreachable, TolerationSeconds: new(int64(30))}}
	}
	c.after(0, silent(2), out)
	c.after(12*time.Second, silent(14), moved)
}
