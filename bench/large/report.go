package main

import (
	"fmt"
	"io"
	"time"
)

type size struct{ nodes, pods int }

// largest is the largest cluster that Kubernetes supports.
var largest = size{nodes: 5000, pods: 150_000}

// result is what was measured at one size.
type result struct {
	size
	values map[string]float64
}

// limit is a default time limit for something that takes longer in a larger cluster.
type limit struct {
	what     string
	time     time.Duration
	measured string
	file     string // where it is defined, and
	name     string // a word of that line; a test compares them
}

// limits leaves out those that do not depend on the size, and those that count the time without progress.
var limits = []limit{
	{"hactl bootstrap", 10 * time.Minute, allPowerCut, "cmd/hactl/bootstrap.go", "bootstrapTimeout"},
	{"hactl restore", 10 * time.Minute, restore, "cmd/hactl/bootstrap.go", "bootstrapTimeout"},
	{"hactl dev up --restore", 10 * time.Minute, restore, "internal/dev/growth.go", "setUpLimit"},
	{"hactl recover", 10 * time.Minute, restore, "cmd/hactl/recover.go", `"timeout"`},
	{"hactl recover: the backup before it", time.Minute, backupSave, "cmd/hactl/recover.go", `"backup-wait"`},
	{"a learner catches up", 10 * time.Minute, restore, "internal/agent/member/learners.go", "learnerDeadline"},
	{"hactl backup", time.Hour, testRestore, "cmd/hactl/backup.go", `"timeout"`},
	{"etcd's snapshot", 30 * time.Minute, backupSave, "internal/etcdcluster/etcdadmin/snapshot.go", "SnapshotTimeout"},
	{"a test restore's API server", 5 * time.Minute, testRestore, "internal/master/testrestore/examine.go", "patience"},
	{"a member's defragmentation", 10 * time.Minute, defrag, "internal/etcdcluster/etcdadmin/upkeep.go", "defragTimeout"},
	{"a member's hash", 2 * time.Minute, defrag, "internal/etcdcluster/internal/tally/tally.go", "HashTimeout"},
	{"watchdog: a member starts", 10 * time.Minute, allPowerCut, "internal/agent/repair/targets.go", "etcdGrace"},
	{"watchdog: an API server fills its caches", 10 * time.Minute, allPowerCut, "internal/watchdog/policy.go", "p.Work"},
	{"upgrade: a master's API server", 5 * time.Minute, apiRestart, "internal/ops/upgrade/rollout/runner.go", "changeTimeout"},
	{"upgrade: a master's singletons", 5 * time.Minute, singletonsRestart, "internal/ops/upgrade/rollout/runner.go", "changeTimeout"},
	{"upgrade: the previous master recovers", 2 * time.Minute, apiStart, "internal/ops/upgrade/rollout/run.go", "healthyWithin"},
	{"rotation: one restart", 5 * time.Minute, apiRestart, "internal/agent/keys/restart.go", "restartTime"},
	{"hactl cert rotate-ca", time.Hour, rotation, "cmd/hactl/rotate.go", "rotateFlags"},
}

// extrapolate continues the line through the last two results until it has reached both the nodes and the pods
// of the largest cluster. A value that fell is noise, and counts as constant.
func extrapolate(results []*result, name string) (value float64, ok bool) {
	if len(results) < 2 {
		return 0, false
	}
	small, big := results[len(results)-2], results[len(results)-1]
	from, hasFrom := small.values[name]
	to, hasTo := big.values[name]
	further := max(float64(largest.pods-big.pods)/float64(big.pods-small.pods), float64(largest.nodes-big.nodes)/float64(big.nodes-small.nodes))
	return max(from, to+(to-from)*further), hasFrom && hasTo
}

func report(w io.Writer, results []*result) {
	if len(results) == 0 {
		return
	}
	rows := []string{
		schedulerCalm, schedulerKilled, schedulerPowerCut, controllersKilled, allPowerCut, backupSave, testRestore, restore, defrag,
		apiStart, apiRestart, singletonsRestart, rotation, database,
	}
	for _, kind := range sized {
		rows = append(rows, memoryOf(kind))
	}
	head, rule := "| nodes / pods |", "|---|"
	for _, r := range results {
		head, rule = head+fmt.Sprintf(" %d / %d |", r.nodes, r.pods), rule+"--:|"
	}
	fmt.Fprintf(w, "%s %d / %d, extrapolated |\n%s--:|\n", head, largest.nodes, largest.pods, rule)
	for _, name := range rows {
		fmt.Fprintf(w, "| %s |", name)
		for _, r := range results {
			value, ok := r.values[name]
			fmt.Fprintf(w, " %s |", cell(value, ok))
		}
		fmt.Fprintf(w, " %s |\n", cell(extrapolate(results, name)))
	}

	fmt.Fprint(w, "\n| default time limit | seconds | at most as long as | extrapolated | holds |\n|---|--:|---|--:|---|\n")
	for _, l := range limits {
		value, ok := extrapolate(results, l.measured)
		verdict := "yes"
		if !ok {
			verdict = "not measured"
		} else if value > l.time.Seconds() {
			verdict = "**no**"
		}
		fmt.Fprintf(w, "| %s | %.0f | %s | %s | %s |\n", l.what, l.time.Seconds(), l.measured, cell(value, ok), verdict)
	}
}

func cell(value float64, ok bool) string {
	switch {
	case !ok:
		return "–"
	case value < 10:
		return fmt.Sprintf("%.2f", value)
	}
	return fmt.Sprintf("%.0f", value)
}
