package status

import (
	"slices"
	"testing"
)

// What is lost can only be taken out where it is known: in etcd's list, in the configuration, or in
// both.
func TestTakeOut(t *testing.T) {
	r := &Report{
		Masters: []Master{{Name: "m1"}, {Name: "m2"}, {Name: "m4"}},
		Etcd:    Etcd{Members: []Member{{Name: "m1", Reachable: true}, {Name: "m2"}, {Name: "m3"}, {}}},
		Reasons: []Reason{{Code: CodeMasterUnreachable, Object: "m2"}, {Code: CodeSpareMissing, Object: "m4"}, {Code: CodeEtcdNoSpare, Object: "m1"}},
	}
	if got := r.Lost(); !slices.Equal(got, []string{"m2", "m4", "m3"}) {
		t.Errorf("lost: %q", got)
	}
	for name, want := range map[string]string{
		"m2": "if m2 is permanently lost: hactl etcd member remove m2, then remove it from cluster.yaml on the others",
		"m3": "if m3 is permanently lost: hactl etcd member remove m3",
		"m4": "if m4 is permanently lost: remove it from cluster.yaml on the others",
	} {
		if got := r.RemovalHint(name); got != want {
			t.Errorf("%s, want %s", got, want)
		}
	}
}
