package apply

import (
	"fmt"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/desk/apply/plan"
)

func TestAFailingUnitIsShownWithACommandForTheDesk(t *testing.T) {
	const hint, want = "journalctl -u kubelet -n 50", "try: ssh -t -l me -- 10.0.0.11 sudo journalctl -u kubelet -n 50"
	cluster := clusterOf(t, "masters: [{name: m1, address: 10.0.0.11}], ssh: {user: me}")
	var out strings.Builder
	b := newBoard(&out, cluster, false)
	stop := b.live()
	fmt.Fprintf(b.of("m1"), "   3.0s  warning: kubelet keeps failing: swap is on\n           try: %s\n   3.1s  hactl-lb is active\n", hint)
	stop()
	if out.String() != "m1  warning: kubelet keeps failing: swap is on\nm1    "+want+"\n" {
		t.Error(&out)
	}
	err := newResult(Config{Desired: plan.Desired{Cluster: cluster}}).fail(fault("m1", exitcode.Errorf(exitcode.Unhealthy, "it fails").WithHint(hint)))
	if !strings.HasSuffix(err.Error(), want) {
		t.Error(err)
	}
}

func TestHintsDuringAWaitAreAdapted(t *testing.T) {
	var out strings.Builder
	b := newBoard(&out, clusterOf(t, "masters: [{name: m1, address: 10.0.0.11}]"), true)
	b.adapt = func(hint string) string { return hint + " --context staging" }
	fmt.Fprint(b.of("m1"), "warning: add-on shop is not ready\n    try: hactl volume restore\n")
	if !strings.Contains(out.String(), "try: hactl volume restore --context staging\n") {
		t.Error(&out)
	}
}
