package podhold

import (
	"strings"

	"go.etcd.io/etcd/api/v3/mvccpb"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/kube/conditions"
	"github.com/hactl/hactl/internal/kube/stored"
)

// Class is the RuntimeClass of a held pod. If the pod has its own, that follows after a dot.
const Class = "hactl-awaits-other-pod"

// Writes returns the keys and values that hold a pod, given as NAMESPACE/NAME and its value below the key prefix pods.
// There are none if it needs no hold. A held pod only gets its marker, which it lacks if it was kept from the replaced data.
func Writes(pods, name string, value []byte) map[string][]byte {
	p, ok := stored.Pod(value)
	if ok && isHeld(p) {
		return map[string][]byte{layout.KeyHeldPods + name: {}}
	}
	if !ok || !mustRunOnce(p) {
		return nil
	}
	held := stored.WithRuntimeClass(value, strings.TrimSuffix(Class+"."+classOf(p), "."))
	return map[string][]byte{pods + name: held, layout.KeyHeldPods + name: {}}
}

// Unreadable reports whether a stored pod is encrypted, or is not protobuf. Then no pod must be held: the API servers
// may store a held pod in that form, too, at its next change, and nobody could release it.
func Unreadable(kv *mvccpb.KeyValue) bool {
	_, ok := stored.Pod(kv.Value)
	return !ok
}

// OwnClass returns a pod's own RuntimeClass, given the one in its spec; empty: none.
func OwnClass(class string) string {
	if !strings.HasPrefix(class+".", Class+".") {
		return class
	}
	_, own, _ := strings.Cut(class, ".")
	return own
}

// released returns the value of a held pod with its own RuntimeClass; false: it is not held.
func released(value []byte) ([]byte, bool) {
	p, ok := stored.Pod(value)
	if !ok || !isHeld(p) {
		return nil, false
	}
	return stored.WithRuntimeClass(value, OwnClass(classOf(p))), true
}

// mustRunOnce reports whether a kubelet may start p, and another pod may have its volume or its identity.
func mustRunOnce(p *corev1.Pod) bool {
	if p.Spec.NodeName == "" || p.DeletionTimestamp != nil || conditions.PodFinished(p) {
		return false
	}
	owner := metav1.GetControllerOfNoCopy(p)
	ofStatefulSet := owner != nil && owner.Kind == "StatefulSet"
	namedByOperator := stored.CustomController(p) != nil && p.GenerateName == ""
	return len(stored.Claims(p)) > 0 || ofStatefulSet || namedByOperator
}

func isHeld(p *corev1.Pod) bool { return OwnClass(classOf(p)) != classOf(p) }

func classOf(p *corev1.Pod) string {
	if p.Spec.RuntimeClassName == nil {
		return ""
	}
	return *p.Spec.RuntimeClassName
}
