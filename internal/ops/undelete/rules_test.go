package undelete

import (
	"testing"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/hactl/hactl/internal/kube/podhold"
	"github.com/hactl/hactl/internal/kube/stored"
)

func TestAPodComesBackWithoutItsHold(t *testing.T) {
	for class, want := range map[string]any{podhold.Class: nil, podhold.Class + ".kata": "kata", "kata.v2": "kata.v2"} {
		spec := map[string]any{"runtimeClassName": class}
		renew(stored.Key{Resource: "pods"}, &unstructured.Unstructured{Object: map[string]any{"spec": spec}}, false)
		if got := spec["runtimeClassName"]; got != want {
			t.Errorf("%s becomes %v, want %v", class, got, want)
		}
	}
}
