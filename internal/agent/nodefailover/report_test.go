package nodefailover

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/hactl/hactl/internal/failover"
	"github.com/hactl/hactl/internal/failover/probe"
)

func TestTheReportNamesMarkedAndUnfencedNodes(t *testing.T) {
	c := newCluster(t, "fence")
	c.prober, c.nodes = &probe.Prober{}, map[string]node{}
	add := func(name, annotation, value, taints string) {
		c.changed("ADDED", nodeOf(t, `{"metadata": {"name": %q, "annotations": {%q: %q}}, "spec": {"taints": [%s]}}`, name, annotation, value, taints))
	}
	expect := func(want string) {
		t.Helper()
		f := c.Report()
		if f != nil {
			f.Unwatched = 0
		}
		if got, err := json.Marshal(f); err != nil || string(got) != want {
			t.Errorf("got  %s (%v)\nwant %s", got, err, want)
		}
	}
	expect("null")
	add("a", failover.ProblemAnnotation, "no device", "")
	expect(`{"level":"fence","nodes":1,"limit":0}`)

	add("b", failover.PromiseAnnotation, promise, `{"key": "hactl/silent", "value": "evict", "timeAdded": "2026-01-01T00:00:00Z"}`)
	add("c", failover.PromiseAnnotation, "damaged", "")
	c.pass(t.Context(), map[string]failover.Verdict{"a": {Silent: true, Held: true}, "b": {Silent: true, Held: true}})
	const start = `{"level":"fence","nodes":3,"limit":1,"silent":[{"name":"b","stage":"evict","since":"2026-01-01T00:00:00Z"}],"held":2`
	expect(start + `,"unfenced":[{"name":"a","why":"no device"},{"name":"c","why":"its fencer has promised nothing"}]}`)
	c.Cluster.FenceHook = []string{"/bin/off"}
	expect(start + "}")
	add("a", failover.ProblemAnnotation, failover.Stopped, "") // the hook does not run for it
	expect(start + `,"unfenced":[{"name":"a","why":"` + failover.Stopped + `"}]}`)
}

// The alert HactlNodeSilent follows this metric.
func TestANodeInMaintenanceIsNotMissed(t *testing.T) {
	c, registry := newCluster(t, "traffic"), prometheus.NewRegistry()
	c.prober, c.nodes = &probe.Prober{}, map[string]node{}
	registry.MustRegister(c.gauges()...)
	for _, tc := range []struct {
		cordoned bool
		silent   time.Duration
		want     float64
	}{{false, time.Minute, 1}, {true, time.Minute, 0}, {true, 2 * time.Hour, 1}} {
		const node = `{"metadata": {"name": "a"}, "spec": {"unschedulable": %v, "taints": [{"key": "hactl/silent", "value": "traffic", "timeAdded": %q}]}}`
		c.changed("MODIFIED", nodeOf(t, node, tc.cordoned, c.time.Add(-tc.silent).Format(time.RFC3339)))
		all, err := registry.Gather()
		if err != nil || all[0].GetName() != "hactl_nodes_marked" || all[0].GetMetric()[0].GetGauge().GetValue() != tc.want {
			t.Errorf("%+v: %v (%v)", tc, all, err)
		}
		if !c.Report().IsSilent("a") {
			t.Errorf("%+v: the status does not name it", tc)
		}
	}
}
