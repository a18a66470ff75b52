package maintenance

import (
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/internal/kube/drain"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/status/downtime"
)

var controlPlane = corev1.Taint{Key: "node-role.kubernetes.io/control-plane", Effect: "NoSchedule"}

func away(name, role, state string) func(*facts) {
	return func(f *facts) {
		f.roster.Records = append(f.roster.Records, downtime.Record{Maintenance: status.Maintenance{Machine: name, Role: role, State: state}})
	}
}

// situations change a healthy master m1 with one pod, which only w1 would take.
var situations = map[string]struct {
	change func(*facts)
	why    string
}{
	"healthy":             {func(*facts) {}, ""},
	"it has begun":        {away("m1", status.AsMaster, status.ReadyToGo), ""},
	"a spare is away":     {away("m4", status.AsSpare, status.ReadyToGo), ""},
	"a master is away":    {away("m3", status.AsMaster, status.Draining), "m3 is in maintenance"},
	"it is not back yet":  {away("m3", status.AsMaster, status.Ending), "m3 is in maintenance"},
	"a member is down":    {func(f *facts) { f.report.Etcd.Members[2].Reachable = false }, "quorum"},
	"another node name":   {func(f *facts) { f.alias = "host1" }, "also the node host1"},
	"an upgrade":          {func(f *facts) { f.upgrading = true }, "upgrade"},
	"an old agent":        {func(f *facts) { f.report.Masters[1].Agent.Version = "0.2.0" }, "knows no maintenance"},
	"w1 is about to go":   {away("w1", status.AsWorker, status.Draining), "would take pod web"},
	"w1 is cordoned":      {func(f *facts) { f.nodes[2].Spec.Unschedulable = true }, "would take pod web"},
	"w1 is not ready":     {func(f *facts) { f.nodes[2].Status.Conditions = nil }, "would take pod web"},
	"w1 would rather not": {func(f *facts) { f.nodes[2].Spec.Taints = []corev1.Taint{{Key: "a", Effect: "PreferNoSchedule"}} }, ""},
	"it tolerates m2": {func(f *facts) {
		f.nodes, f.pods[0].Spec.Tolerations = f.nodes[:2], []corev1.Toleration{{Key: controlPlane.Key, Operator: "Exists"}}
	}, ""},
	"only a DaemonSet":    {func(f *facts) { f.nodes, f.pods = f.nodes[:1], []drain.Pod{pod("network", "DaemonSet")} }, ""},
	"no controller":       {func(f *facts) { f.pods[0] = pod("debug", "") }, "no controller"},
	"it may be deleted":   {func(f *facts) { f.pods[0], f.deleteUnmanaged = pod("debug", ""), true }, ""},
	"w1's pods will come": {func(f *facts) { f.pods = nil; away("w1", status.AsWorker, status.Draining)(f) }, "last node"},
}

func misjudged(mistake func(*facts)) (wrong []string) {
	for name, c := range situations {
		f := facts{
			machine: "m1", role: status.AsMaster, report: healthy(), node: new(node("m1")),
			nodes: []drain.Node{node("m1"), node("m2", controlPlane), node("w1")}, pods: []drain.Pod{pod("web", "ReplicaSet")},
		}
		c.change(&f)
		mistake(&f)
		if why := strings.Join(slices.Concat(f.conflicts(), f.controlPlane(), f.workloads()), "; "); (why == "") != (c.why == "") || !strings.Contains(why, c.why) {
			wrong = append(wrong, name+": "+why)
		}
	}
	return wrong
}

func TestObstaclesAndTheirMutants(t *testing.T) {
	for _, wrong := range misjudged(func(*facts) {}) {
		t.Error(wrong)
	}
	without := func(drop func(downtime.Record) bool) func(*facts) {
		return func(f *facts) { f.roster.Records = slices.DeleteFunc(f.roster.Records, drop) }
	}
	for name, mistake := range map[string]func(*facts){
		"two masters may be away":          without(func(r downtime.Record) bool { return r.Role == status.AsMaster }),
		"a master that returns is back":    without(func(r downtime.Record) bool { return r.State == status.Ending }),
		"a node in maintenance takes pods": without(func(r downtime.Record) bool { return r.Role == status.AsWorker }),
		"the others are healthy":           func(f *facts) { f.report = healthy() },
		"an upgrade does not matter":       func(f *facts) { f.upgrading = false },
		"every pod is replaced":            func(f *facts) { f.deleteUnmanaged = true },
		"taints do not matter":             func(f *facts) { f.nodes = append(f.nodes, node("m2")) },
	} {
		if len(misjudged(mistake)) == 0 {
			t.Errorf("the mutant %q is not caught", name)
		}
	}
}

func TestUnitsThatAreNotReportedMayStillRun(t *testing.T) {
	for _, up := range []bool{true, false} {
		r := healthy()
		r.Masters[0].Agent.Reachable, r.Masters[0].Processes, r.APIServers[0].Ready = up, nil, status.No
		if waits := stillServes(r, "m1"); (waits != "") != up {
			t.Errorf("the master is up: %v; the command waits for %q", up, waits)
		}
	}
}

func TestWhatIsAwaited(t *testing.T) {
	if got := stillServes(healthy(), "m2"); !strings.HasSuffix(got, "kube-apiserver, the lease of kube-scheduler, etcd's leadership") {
		t.Errorf("m2: %s", got)
	}
	for want, change := range map[string]func(*status.Report){
		"": func(r *status.Report) {
			r.Reasons = []status.Reason{{Level: status.LevelDegraded, Object: "m10", Text: "?"}}
		},
		"agent": func(r *status.Report) { r.Masters[0].Agent.Reachable = false },
		"behind": func(r *status.Report) {
			r.Reasons = []status.Reason{{Level: status.LevelDegraded, Object: "etcd/m1", Text: "behind"}}
		},
		"API server":   func(r *status.Report) { r.APIServers[0].Ready = status.No },
		"does not use": func(r *status.Report) { r.Balancers[1].Backends = []status.Backend{{Name: "m1", State: "ejected"}} },
		"no candidate": func(r *status.Report) { r.Singletons[0].Waiting = nil },
	} {
		r := healthy()
		change(r)
		if got := whyNotReady(r, "m1", status.AsMaster); (got == "") != (want == "") || !strings.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
