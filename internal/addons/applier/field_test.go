package applier

import (
	"reflect"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"pgregory.net/rapid"

	"github.com/hactl/hactl/internal/addons"
)

func tree(t *rapid.T, depth int) map[string]any {
	fields := map[string]any{}
	for _, key := range rapid.SliceOfN(rapid.SampledFrom([]string{"name", "a", "a/b", "~1", "0"}), 0, 3).Draw(t, "keys") {
		switch kind := rapid.IntRange(0, 2+min(depth, 2)).Draw(t, "kind"); kind {
		case 3:
			fields[key] = tree(t, depth-1)
		case 4:
			fields[key] = []any{tree(t, depth-1), "x", tree(t, depth-1)}
		default:
			fields[key] = []any{nil, "x", int64(1)}[kind]
		}
	}
	return fields
}

func TestEditNamesEachFieldOnceAndChangesNothingUnasked(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		want, live, seen := &unstructured.Unstructured{Object: tree(t, 3)}, &unstructured.Unstructured{Object: tree(t, 3)}, map[string]bool{}
		got := edit(want, live, func(f pair) (any, bool) {
			if seen[f.pointer] || !f.matches(f.pointer) {
				t.Fatalf("%q comes twice, or does not match itself", f.pointer)
			}
			seen[f.pointer] = true
			return nil, false
		})
		if !reflect.DeepEqual(got, want) || !contains(want.Object, want.Object) {
			t.Fatalf("got %v", got)
		}
	})
}

func TestAFightIsForgotten(t *testing.T) {
	now := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	earlier := []addons.Repair{{Ref: addons.Ref{Name: "a"}, Times: fightRepairs, Last: now}}
	if s := withRepairs(addons.Status{}, earlier, nil, now.Add(repairMemory)); len(s.Drifted) != 1 || s.Message == "" {
		t.Errorf("too early: %+v", s)
	}
	if s := withRepairs(addons.Status{}, earlier, nil, now.Add(repairMemory+time.Second)); !reflect.DeepEqual(s, addons.Status{}) {
		t.Errorf("not at all: %+v", s)
	}
}
