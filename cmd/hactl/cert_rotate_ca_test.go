package main

import (
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/master"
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
