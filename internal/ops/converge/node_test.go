package converge

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/ops/preflight"
)

// brokenNode fails its checks, unless they are ignored, and never becomes a node.
type brokenNode struct{ Node }

func (brokenNode) Check(_ context.Context, _ *config.Cluster, ignore []string) (*preflight.Report, error) {
	return &preflight.Report{Ready: slices.Contains(ignore, preflight.All)}, nil
}

func (brokenNode) Apply(context.Context, NodeRequest) (string, error) {
	return "", errors.New("swap is on")
}

func TestABrokenNodeHoldsUpNoRepair(t *testing.T) {
	for name, wanted := range map[string]Wanted{"bootstrap": {}, "upgrade": {KeepAddons: true}, "repair": {NodeOptional: true}} {
		r, repair := New(Config{Node: brokenNode{}}), name == "repair"
		r.Wanted = wanted
		if report, err := r.checkNode(t.Context(), nil); err != nil || report.Ready != repair {
			t.Errorf("%s: checks: %+v, %v", name, report, err)
		}
		if note, err := r.applyNode(t.Context()); (err == nil) != repair || repair && !strings.Contains(note, "swap is on") {
			t.Errorf("%s: %q, %v", name, note, err)
		}
	}
}
