package stored

import (
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/runtime"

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

// Kubernetes' libraries drop alpha and beta kinds, which backups still have. Add such a kind to removedKinds.
func TestNoKindThatAReleaseReadIsLost(t *testing.T) {
	for line := range strings.Lines(must.ReadFile(t, "testdata/prerelease-kinds.txt")) {
		version, kinds, _ := strings.Cut(line, " ")
		for kind := range strings.FieldsSeq(kinds) {
			empty := must.Get((&runtime.Unknown{APIVersion: version, Kind: kind}).Marshal())(t)
			if _, _, err := Decode(append([]byte(protobufMagic), empty...)); err != nil {
				t.Errorf("%s of %s: %v", kind, version, err)
			}
		}
	}
}
