package failover

import (
	"fmt"
	"slices"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"

	"github.com/hactl/hactl/internal/config"
)

// workload is an application as people run it. Its first pod is on n1.
type workload struct {
	name, controller, spec string
	replicas               int32 // 0: one
	budget                 int   // how many pods must serve; 0: one
	startup                time.Duration
	strategy               appsv1.DeploymentStrategyType // empty: rolling updates

	singleWriter bool // a second copy does harm
	shared       bool // so does a second kernel with its volume
	localData    bool // it is empty on any other node
	startsOnN1   bool // for a reason that no rule can see, such as an image that only n1 has
	webhook      bool // no other pod is created or changed while it is down
}

var workloads = []workload{
	{name: "Deployment", controller: replicaSet, replicas: 3},
	{name: "slow starter", controller: replicaSet, startup: 90 * second},
	{name: "pinned", controller: replicaSet, spec: "nodeSelector: {kubernetes.io/hostname: n1}", startup: 20 * second},
	{name: "image on one node", controller: replicaSet, startsOnN1: true, startup: 20 * second},
	{name: "disruption budget", controller: replicaSet, replicas: 2, budget: 2, startup: 30 * second},
	{name: "webhook", controller: replicaSet, webhook: true, startup: 20 * second},
	{name: "Recreate", controller: replicaSet, strategy: appsv1.RecreateDeploymentStrategyType, singleWriter: true},
	{name: "Recreate on a shared claim", controller: replicaSet, spec: claim("many"), strategy: appsv1.RecreateDeploymentStrategyType, singleWriter: true, shared: true},
	{name: "SQLite on NFS", controller: replicaSet, spec: mount("nfs: {}", false), singleWriter: true, shared: true},
	{name: "hostPath", controller: replicaSet, spec: mount("hostPath: {}", false), localData: true},
	{name: "StatefulSet", controller: statefulSet, singleWriter: true},
	{name: "StatefulSet on a block volume", controller: statefulSet, spec: claim("once"), singleWriter: true, shared: true},
	{name: "StatefulSet on a local volume", controller: statefulSet, spec: claim("local") + ", nodeSelector: {kubernetes.io/hostname: n1}", localData: true},
	{name: "StatefulSet on a claimed directory", controller: statefulSet, spec: claim("directory"), localData: true},
	{name: "Job", controller: job, spec: "restartPolicy: Never", replicas: 2},
	{name: "Job with a failure policy", controller: job, spec: claim("once") + ", restartPolicy: Never", shared: true},
	{name: "CronJob", controller: job, spec: claim("many") + ", restartPolicy: OnFailure"},
}

var faults = []fault{
	{name: "a reboot", lasts: 40 * second, off: true, orderly: true},
	{name: "a power cut", lasts: 400 * second, off: true},
	{name: "a break of 5 s", lasts: 5 * second},
	{name: "a break of 15 s", lasts: 15 * second},
	{name: "a break of 60 s", lasts: 60 * second},
	{name: "a break between masters and workers", lasts: 60 * second, allWorkers: true},
}

// worse returns the first case in which a workload ends worse with some level than with off. Each workload runs
// alone, and all run together.
func worse(t *testing.T, m mutant) string {
	for _, set := range append(slices.Collect(slices.Chunk(workloads, 1)), workloads) {
		for _, f := range faults {
			plain := simulate(t, set, f, config.FailoverOff, mutant{})
			for level := config.FailoverTraffic; level <= config.FailoverFence; level++ {
				for i, got := range simulate(t, set, f, level, m) {
					off := plain[i]
					if got.fenced && !f.allWorkers && f.lasts > Lease { // the price of fence
						got.outage, got.failed = 0, false
					}
					if got.outage > off.outage || got.failed && !off.failed || got.twoWriters && !off.twoWriters || got.empty && !off.empty {
						return fmt.Sprintf("%s, of %d workloads, in %s: %+v with %v, but %+v with off", set[i].name, len(set), f.name, got, level, off)
					}
				}
			}
		}
	}
	return ""
}

func TestNoWorkloadEndsWorseThanWithOff(t *testing.T) {
	if found := worse(t, mutant{}); found != "" {
		t.Fatal(found)
	}
	reclassify := func(controller string, kind Kind, storage Storage) mutant {
		return mutant{classify: func(p *Pod) {
			if controllerOf(p.Pod) == controller {
				p.Kind, p.Storage = kind, storage
			}
		}}
	}
	for name, m := range map[string]mutant{
		"a pod is deleted before it is replaced": {deletesFirst: true},
		"a Recreate Deployment surges":           {anyStrategy: true},
		"a Deployment's volumes do not matter":   reclassify(replicaSet, Replaceable, NoVolume),
		"a volume moves without a reset":         reclassify(statefulSet, Exclusive, NoVolume),
		"a node's directory is a network volume": reclassify(statefulSet, Exclusive, NetworkVolume),
		"a Job is fenced":                        reclassify(job, Exclusive, NoVolume),
		"tainted masters count like workers":     {onePool: true},
		"returned pods wait for their kubelet":   {noRestore: true},
	} {
		if worse(t, m) == "" {
			t.Errorf("not caught: %s", name)
		}
	}
}

// Doing nothing would be no worse, either.
func TestWorkloadsLeaveAMachineThatStaysOff(t *testing.T) {
	for level, want := range map[config.FailoverLevel]string{
		config.FailoverTraffic: "[]",
		config.FailoverEvict:   "[slow starter disruption budget webhook]",
		config.FailoverFence:   "[slow starter disruption budget webhook Recreate on a shared claim SQLite on NFS StatefulSet StatefulSet on a block volume]",
	} {
		var quick []string
		for _, w := range workloads {
			if d := simulate(t, []workload{w}, faults[1], level, mutant{})[0].outage; d > 0 && d < w.startup+20*second {
				quick = append(quick, w.name)
			}
		}
		if got := fmt.Sprint(quick); got != want {
			t.Errorf("with %v, these are back within seconds: %s", level, got)
		}
	}
}
