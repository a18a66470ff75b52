// Package storedtest makes the values that an API server writes to etcd.
package storedtest

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/serializer/protobuf"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes/scheme"

	"github.com/hactl/hactl/test/must"
)

// Value returns an object of the core group as protobuf.
func Value(t testing.TB, o runtime.Object) []byte {
	t.Helper()
	encoder := scheme.Codecs.EncoderForVersion(protobuf.NewSerializer(scheme.Scheme, scheme.Scheme), corev1.SchemeGroupVersion)
	return must.Get(runtime.Encode(encoder, o))(t)
}

// DatabaseKey is the key of DatabasePod.
const DatabaseKey = "/registry/pods/shop/db-0"

// DatabasePod returns shop/db-0, a StatefulSet's pod on w1 with the claim data-db-0.
func DatabasePod(uid types.UID) *corev1.Pod {
	claim := corev1.VolumeSource{PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{ClaimName: "data-db-0"}}
	return &corev1.Pod{
		Namespace: "shop", Name: "db-0", GenerateName: "db-", UID: uid, Labels: map[string]string{"controller-revision-hash": "db-1"},
		OwnerReferences: []metav1.OwnerReference{{APIVersion: "apps/v1", Kind: "StatefulSet", Name: "db", UID: "db", Controller: new(true)}},
		Spec:            corev1.PodSpec{NodeName: "w1", Volumes: []corev1.Volume{{Name: "data", VolumeSource: claim}}, EnableServiceLinks: new(true)},
		Status:          corev1.PodStatus{Phase: corev1.PodRunning},
	}
}
