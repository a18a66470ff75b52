package rotate

import (
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/pki/rotation"
)

// Prometheus and remote dashboards depend on two CAs, and are cut off if nobody acts.
func TestCAPlansNameTheReaders(t *testing.T) {
	for _, ca := range []string{master.EtcdCARotation, master.KubernetesRotation} {
		for _, command := range []string{"hactl config render-monitoring --dir", "hactl kubeconfig --user dashboard"} {
			if !strings.Contains(changeable[ca].plan, command) {
				t.Errorf("the plan for %s lacks %q", ca, command)
			}
		}
	}
}

// Scripts take exit code 0 for a finished rotation, unless it always needs two calls.
func TestPausesAndTheTimeout(t *testing.T) {
	for timeout, want := range map[time.Duration]time.Duration{12 * time.Minute: 2 * time.Minute, time.Hour: LearnTime, 24 * time.Hour: LearnTime} {
		if got := defaultPause(timeout); got != want {
			t.Errorf("--timeout %v: pauses of %v, want %v", timeout, got, want)
		}
	}
	later, say := &rotation.PostponedError{Why: "it pauses"}, func(string) {}
	if err := (key{oneCall: true}).outcome(later, say); exitcode.Of(err) != exitcode.TimedOut {
		t.Errorf("unfinished: %v", err)
	}
	if err := (key{}).outcome(later, say); err != nil {
		t.Errorf("the first of two calls: %v", err)
	}
}
