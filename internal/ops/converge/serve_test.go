package converge

import (
	"slices"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/status"
)

func TestTheWebhookThatHoldsUpAStartIsNamed(t *testing.T) {
	const text = "ValidatingWebhookConfiguration dead is in the way"
	r := &status.Report{
		APIServers: []status.APIServer{{Master: m1, Ready: status.No}},
		Reasons:    []status.Reason{{Code: status.CodeAdmissionBlocked, Object: status.TaskStart, Text: text}},
	}
	if waits := notServing(r, m1); !slices.Contains(waits, text) {
		t.Errorf("it waits for %q", waits)
	}
}

func TestServing(t *testing.T) {
	good := status.Report{
		APIServers: []status.APIServer{{Master: m1, Ready: status.Yes}, {Master: m2, Ready: status.No}},
		Balancers:  []status.Balancer{{Name: m1, Serving: status.Yes}, {Name: m2, Serving: status.No}},
		Singletons: []status.Singleton{{Name: "kube-scheduler", Holder: m2}, {Name: "paused", Paused: true}, {Name: "of a trial", Extra: true}},
	}
	if w := notServing(&good, m1); len(w) > 0 {
		t.Errorf("waits for %v", w)
	}
	if w := strings.Join(notServing(&good, m2), "; "); w != "the API server is not ready; the balancer does not serve" {
		t.Errorf("m2 waits for %q", w)
	}
	good.Singletons[0].Holder = ""
	if w := strings.Join(notServing(&good, m1), "; "); w != "nobody runs kube-scheduler yet" {
		t.Errorf("waits for %q", w)
	}
	good.Etcd.Members = []status.Member{{Name: m1}, {Name: m2, Alarms: []string{"NOSPACE"}}}
	if w := notServing(&good, m1); len(w) > 0 {
		t.Errorf("without space in etcd it waits for %v", w)
	}
	if w := notServing(&status.Report{}, m1); len(w) != 3 {
		t.Errorf("with an empty report it waits for %v", w)
	}
}

func TestNotUsedYet(t *testing.T) {
	for state, want := range map[string]bool{status.BackendReady: false, status.BackendDrained: false, status.BackendRemoved: false, "draining": true} {
		r := &status.Report{Balancers: []status.Balancer{{Name: m2, Backends: []status.Backend{{Name: m1, State: state}, {Name: m3, State: "ejected"}}}}}
		if got := notUsedYet(r, m1); got != want {
			t.Errorf("%s: %v", state, got)
		}
	}
}
