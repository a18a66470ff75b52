package failover

import (
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/internal/config"
)

// What is written on a Node.
const (
	// Taint marks a silent node. Its value is the stage: the level up to which the masters have acted.
	Taint = "hactl/silent"
	// PromiseAnnotation has the Promise of a node that can fence itself.
	PromiseAnnotation = "hactl/fence"
	// ProblemAnnotation says why a node's fencer promises nothing.
	ProblemAnnotation = "hactl/fence-problem"
	// NonceAnnotation changes whenever a fencer writes, so that every write makes older ones conflict.
	NonceAnnotation = "hactl/fence-nonce"
)

// Stopped is the ProblemAnnotation of a node whose fencer was told to stop, as it is before a reboot.
const Stopped = "its unit hactl-fence is stopped"

// owner is the value of the out-of-service taint that hactl sets. An administrator's has another, and stays.
const owner = "hactl"

// StageOf returns the stage of a node with these taints; config.FailoverOff if it is not marked.
func StageOf(taints []corev1.Taint) config.FailoverLevel {
	return config.ParseFailoverLevel(markOf(taints).Value)
}

// MarkedAt returns when a node was marked; zero if it is not.
func MarkedAt(taints []corev1.Taint) time.Time {
	if at := markOf(taints).TimeAdded; at != nil {
		return at.Time
	}
	return time.Time{}
}

func markOf(taints []corev1.Taint) corev1.Taint {
	if i := slices.IndexFunc(taints, func(t corev1.Taint) bool { return t.Key == Taint }); i >= 0 {
		return taints[i]
	}
	return corev1.Taint{}
}

// Mark returns a node's taints for a stage. The out-of-service taint lets Kubernetes detach its volumes. It does not
// have the effect NoExecute, which would also delete the pods that cannot move.
func Mark(taints []corev1.Taint, stage config.FailoverLevel, outOfService bool, now time.Time) []corev1.Taint {
	since := markOf(taints).TimeAdded
	if since == nil {
		since = &metav1.Time{Time: now}
	}
	out := slices.DeleteFunc(slices.Clone(taints), func(t corev1.Taint) bool {
		ownOutOfService := t.Key == corev1.TaintNodeOutOfService && t.Value == owner
		return t.Key == Taint || ownOutOfService
	})
	if stage != config.FailoverOff {
		out = append(out, corev1.Taint{Key: Taint, Value: stage.String(), Effect: corev1.TaintEffectNoSchedule, TimeAdded: since})
	}
	if outOfService && !slices.ContainsFunc(out, func(t corev1.Taint) bool { return t.Key == corev1.TaintNodeOutOfService }) {
		out = append(out, corev1.Taint{Key: corev1.TaintNodeOutOfService, Value: owner, Effect: corev1.TaintEffectNoSchedule})
	}
	return out
}

// WasOff reports whether the machine of a node that is given up was reset or turned off. Without a promise, only the
// hook can have been the proof.
func WasOff(n *corev1.Node) bool {
	p, promised := ParsePromise(n.Annotations[PromiseAnnotation])
	return !promised || p.Reset || slices.ContainsFunc(n.Spec.Taints, func(t corev1.Taint) bool { return t.Key == corev1.TaintNodeOutOfService })
}

// PoolOf returns the Pool of a node with these taints.
func PoolOf(taints []corev1.Taint) Pool {
	if slices.ContainsFunc(taints, func(t corev1.Taint) bool {
		return t.Key == "node-role.kubernetes.io/control-plane" && t.Effect != corev1.TaintEffectPreferNoSchedule
	}) {
		return TaintedMasters
	}
	return Workers
}
