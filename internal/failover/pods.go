package failover

import (
	"math"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// Kind says whether a pod may run twice.
type Kind int

// The kinds of pods.
const (
	Exclusive   Kind = iota // it must not: a StatefulSet's, an operator's, or one that writes to a volume
	Replaceable             // a ReplicaSet's, which may unless its Deployment says otherwise
	Resident                // it is neither stopped nor deleted: a DaemonSet's, a Job's, a static or a bare one
)

// The controllers that the rules know, as controllerOf names them.
const (
	deployment  = "apps/v1 Deployment" // only while a pod is released
	replicaSet  = "apps/v1 ReplicaSet"
	statefulSet = "apps/v1 StatefulSet"
	job         = "batch/v1 Job"
)

// Pod is a pod, and what masters and nodes agree on about it.
type Pod struct {
	*corev1.Pod
	Kind    Kind
	Storage Storage
}

// Classify judges a pod. volumes has the volume of each of its claims, by the claim's name.
func Classify(p *corev1.Pod, volumes map[string]*corev1.PersistentVolume) Pod {
	storage, persistent := storageOf(p, volumes)
	_, stateful := p.Labels[appsv1.StatefulSetPodNameLabel] // also after it was orphaned
	kind := Exclusive
	switch controller := controllerOf(p); {
	case controller == "apps/v1 DaemonSet" || controller == "v1 Node" || controller == job:
		kind = Resident
	case stateful || persistent:
	case controller == "":
		kind = Resident
	case controller == replicaSet, controller == "v1 ReplicationController", controller == deployment && Released(p):
		kind = Replaceable
	}
	return Pod{p, kind, storage}
}

func controllerOf(p *corev1.Pod) string {
	if o := metav1.GetControllerOfNoCopy(p); o != nil {
		return o.APIVersion + " " + o.Kind
	}
	return ""
}

// NeedsReset reports whether the pod could move, but only after its machine was reset.
func (p Pod) NeedsReset() bool {
	return p.Kind == Exclusive && p.Storage == NetworkVolume && controllerOf(p.Pod) != "" && p.tolerates(0) != forever
}

// BlocksOutOfService reports whether the out-of-service taint would make Kubernetes move the pod away from its data.
func (p Pod) BlocksOutOfService() bool {
	_, stateful := p.Labels[appsv1.StatefulSetPodNameLabel] // other projects' StatefulSets set it, too
	stateful = stateful || controllerOf(p.Pod) == statefulSet
	return p.Storage == HostPath && stateful
}

const forever = time.Duration(math.MaxInt64)

// tolerates returns for how long the pod asks to stay on an unreachable node, apart from the API server's default.
func (p Pod) tolerates(defaultSeconds int64) (d time.Duration) {
	for _, t := range p.Spec.Tolerations {
		switch s := t.TolerationSeconds; {
		case t.Key != "" && t.Key != corev1.TaintNodeUnreachable, t.Effect != "" && t.Effect != corev1.TaintEffectNoExecute:
		case s == nil || *s > int64(forever/time.Second):
			return forever
		case *s > 0 && *s != defaultSeconds:
			d = max(d, time.Duration(*s)*time.Second)
		}
	}
	return d
}

// Obstacle is the reason why the masters leave a pod to Kubernetes. The empty one lets them act.
type Obstacle string

// The obstacles, as events name them.
const (
	Unmanaged      Obstacle = "nothing would start it elsewhere"
	WouldFailJob   Obstacle = "its Job would count it as failed"
	DataOnNode     Obstacle = "its data is on the node"
	Tolerating     Obstacle = "it tolerates an unreachable node"
	MayStillRun    Obstacle = "it must not run twice"
	MayStillWrite  Obstacle = "the node may still have its volume mounted"
	NoRollout      Obstacle = "it has no Deployment that allows a second copy"
	TooMany        Obstacle = "more than a third of the nodes that could take them are silent"
	NoNode         Obstacle = "no other node would take it"
	HadItsTurn     Obstacle = "it is younger than the node's silence, or its replacement was refused"
	UnknownShape   Obstacle = "it has a setting whose effect is not known, such as a scheduler, a device claim or the host's network"
	ToleratesMark  Obstacle = "it tolerates the taint " + Taint + ", so its replacement could come to the same node"
	HostPort       Obstacle = "it has a host port"
	PlacedByOthers Obstacle = "its place depends on other applications' pods"
	WouldPreempt   Obstacle = "its replacement could preempt other pods"
)

// Absence is what the masters know about a silent node.
type Absence struct {
	Silence           time.Duration
	Marked            time.Time
	Fenced            bool  // its exclusive pods have stopped
	Off               bool  // so has the kernel that ran them
	DefaultToleration int64 // the seconds that the API server gives a pod without a toleration of its own
}

// Obstacle returns why a pod stays. A Replaceable one must also pass Shape and the Census.
//
// For an Exclusive one the answer does not depend on the time, so that all masters agree.
func (a Absence) Obstacle(p Pod) Obstacle {
	patience := EvictAfter
	if p.Kind == Replaceable {
		patience = max(patience, a.Silence)
	}
	switch controller := controllerOf(p.Pod); {
	case p.Kind == Resident && controller == job:
		return WouldFailJob
	case p.Kind == Resident || controller == "":
		return Unmanaged
	case p.Storage >= HostPath:
		return DataOnNode
	case p.tolerates(a.DefaultToleration) > patience:
		return Tolerating
	case p.Kind == Replaceable && hadItsTurn(p.Pod, a.Marked):
		return HadItsTurn
	case p.Kind == Exclusive && !a.Fenced:
		return MayStillRun
	case p.Storage == NetworkVolume && !a.Off:
		return MayStillWrite
	}
	return ""
}
