package stored

import (
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/kubernetes/scheme"

	"github.com/hactl/hactl/test/must"
)

// Each .pb is its .json, encoded with the types of Kubernetes 1.36.
var removedSamples = []string{"testdata/1.36/workload", "testdata/1.36/podgroup"}

func TestARemovedKindIsRead(t *testing.T) {
	for _, sample := range removedSamples {
		want, _, err := Decode([]byte(must.ReadFile(t, sample+".json")))
		must.Do(t, err)
		got, complete, err := Decode([]byte(must.ReadFile(t, sample+".pb")))
		if err != nil || !complete || !reflect.DeepEqual(got, want) {
			t.Errorf("%s is (%v, %v)\n%v, want\n%v", sample, complete, err, got, want)
		}
	}
}

// A damaged value gives an object, or an error that does not quote it.
func TestADamagedRemovedKind(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for _, sample := range removedSamples {
		whole := must.ReadFile(t, sample+".pb")
		for range 3000 {
			value := []byte(whole)
			value[random.IntN(len(value))] = byte(random.Uint32())
			o, _, err := Decode(value)
			if (err == nil) != (o != nil) || err != nil && strings.Contains(err.Error(), "train") {
				t.Fatalf("%q: %v, %v", value, o, err)
			}
		}
	}
}

func TestALayoutDropsNothingSilently(t *testing.T) {
	for name, message := range map[string]string{
		"an unknown field": "\x12\x01a", "a number for a text": "\x08\x01", "a cut text": "\x0a\x02a", "a cut field within": "\x1a\x01\x0a",
	} {
		if got, err := (layout{1: text("name"), 3: object("spec", layout{1: text("key")})}).read([]byte(message)); err == nil {
			t.Errorf("%s is read as %v", name, got)
		}
	}
}

// Kubernetes' libraries drop alpha and beta versions, which backups still have. Add the kinds of such a version to removedKinds.
func TestNoVersionThatAReleaseReadIsLost(t *testing.T) {
	for version := range strings.FieldsSeq(`
		admissionregistration.k8s.io/v1alpha1 admissionregistration.k8s.io/v1beta1 apps/v1beta1 apps/v1beta2
		authentication.k8s.io/v1alpha1 authentication.k8s.io/v1beta1 authorization.k8s.io/v1beta1 batch/v1beta1
		certificates.k8s.io/v1alpha1 certificates.k8s.io/v1beta1 coordination.k8s.io/v1alpha2 coordination.k8s.io/v1beta1
		discovery.k8s.io/v1beta1 events.k8s.io/v1beta1 extensions/v1beta1 flowcontrol.apiserver.k8s.io/v1beta1
		flowcontrol.apiserver.k8s.io/v1beta2 flowcontrol.apiserver.k8s.io/v1beta3 internal.apiserver.k8s.io/v1alpha1
		lifecycle.k8s.io/v1alpha1 networking.k8s.io/v1beta1 node.k8s.io/v1alpha1 node.k8s.io/v1beta1 policy/v1beta1
		rbac.authorization.k8s.io/v1alpha1 rbac.authorization.k8s.io/v1beta1 resource.k8s.io/v1alpha3 resource.k8s.io/v1beta1
		resource.k8s.io/v1beta2 scheduling.k8s.io/v1alpha2 scheduling.k8s.io/v1alpha3 scheduling.k8s.io/v1beta1 storage.k8s.io/v1alpha1
		storage.k8s.io/v1beta1 storagemigration.k8s.io/v1beta1`) {
		known := scheme.Scheme.IsVersionRegistered(must.Get(schema.ParseGroupVersion(version))(t))
		for kind := range removedKinds {
			known = known || kind.APIVersion == version
		}
		if !known {
			t.Errorf("objects of %s can no longer be read", version)
		}
	}
}
