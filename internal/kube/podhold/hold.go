package podhold

import (
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/kube/conditions"
	"github.com/hactl/hactl/internal/kube/stored"
)

// Class is the RuntimeClass of a held pod. If the pod has its own, that follows after a dot.
const Class = "hactl-awaits-other-pod"

// Writes returns the keys and values that hold a pod, given as NAMESPACE/NAME and its value below the key prefix pods.
// There are none if it needs no hold, or has one.
func Writes(pods, name string, value []byte) map[string][]byte {
	p, ok := stored.Pod(value)
	if !ok || !mustRunOnce(p) || isHeld(p) {
		return nil
	}
	held := stored.WithRuntimeClass(value, strings.TrimSuffix(Class+"."+classOf(p), "."))
	return map[string][]byte{pods + name: held, layout.KeyHeldPods + name: {}}
}

// released returns the value of a held pod with its own RuntimeClass; false: it is not held.
func released(value []byte) ([]byte, bool) {
	p, ok := stored.Pod(value)
	if !ok || !isHeld(p) {
		return nil, false
	}
	_, own, _ := strings.Cut(classOf(p), ".")
	return stored.WithRuntimeClass(value, own), true
}

// mustRunOnce reports whether a kubelet may start p, and another pod may have its volume or its identity.
func mustRunOnce(p *corev1.Pod) bool {
	if p.Spec.NodeName == "" || conditions.PodFinished(p) {
		return false
	}
	owner := metav1.GetControllerOfNoCopy(p)
	ofStatefulSet := owner != nil && owner.Kind == "StatefulSet"
	namedByOperator := stored.CustomController(p) != nil && p.GenerateName == ""
	return len(stored.Claims(p)) > 0 || ofStatefulSet || namedByOperator
}

func isHeld(p *corev1.Pod) bool { return strings.HasPrefix(classOf(p)+".", Class+".") }

func classOf(p *corev1.Pod) string {
	if p.Spec.RuntimeClassName == nil {
		return ""
	}
	return *p.Spec.RuntimeClassName
}
