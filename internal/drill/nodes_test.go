package drill

import (
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/status/event"
)

func TestNoMachineFailsBeyondTheLimitOfSilentNodes(t *testing.T) {
	for _, c := range []struct {
		nodes   status.Failover
		refused bool
	}{
		{status.Failover{Unwatched: 1}, false},
		{status.Failover{Limit: 1, Held: 2}, true},
		{status.Failover{Limit: 1, Silent: []status.SilentNode{{Name: "w1"}}}, true},
		{status.Failover{Limit: 2, Silent: []status.SilentNode{{Name: "w1"}}}, false},
	} {
		r := healthy()
		r.Failover = &c.nodes
		for _, f := range Faults() {
			if f.Name != "cut-power" && f.Name != "kill-apiserver" {
				continue
			}
			if _, err := Candidates(r, f, ""); (err != nil) != (c.refused && f.Name == "cut-power") {
				t.Errorf("%s with %+v: %v", f.Name, c.nodes, err)
			}
		}
	}
}

func TestTheReportSaysWhatBecameOfNodes(t *testing.T) {
	r := Report{Harmed: time.Date(2026, 12, 1, 12, 0, 0, 0, time.UTC)}
	for i, what := range []string{"node/m2 traffic", "node/m2 warn", "kube-apiserver back", "node/m2 back"} {
		unit, action, _ := strings.Cut(what, " ")
		r.Events = append(r.Events, event.Event{Time: r.Harmed.Add(time.Duration(i+2) * time.Second), Unit: unit, Action: action})
	}
	var out strings.Builder
	const want = "\n\nafter 2.00 s: node m2 is silent, and out of Services\nafter 5.00 s: node m2 is back\n"
	if err := r.Write(&out); err != nil || !strings.Contains(out.String(), want) {
		t.Errorf("%v:\n%s", err, &out)
	}
}
