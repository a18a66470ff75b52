package main

import "time"

// limit is a default time limit for something that takes longer in a larger cluster.
type limit struct {
	what     string
	time     time.Duration
	measured string // takes at least as long
	file     string // where it is defined, and
	name     string // a word of that line; a test compares them
}

// limits leaves out those that do not depend on the size, and those that count the time without progress.
var limits = []limit{
	{"`hactl bootstrap`", 30 * time.Minute, allPowerCut, "cmd/hactl/bootstrap.go", "bootstrapTimeout"},
	{"`hactl restore`", 30 * time.Minute, restore, "cmd/hactl/bootstrap.go", "bootstrapTimeout"},
	{"`hactl dev up --restore`", 30 * time.Minute, restore, "internal/dev/growth.go", "setUpLimit"},
	{"`hactl recover`", 30 * time.Minute, restore, "cmd/hactl/recover.go", `"timeout"`},
	{"its backup", time.Minute, backupSave, "cmd/hactl/recover.go", `"backup-wait"`},
	{"a learner is silent", 10 * time.Minute, defrag, "internal/agent/member/learners.go", "learnerDeadline"},
	{"`hactl backup`", time.Hour, testRestore, "cmd/hactl/backup.go", `"timeout"`},
	{"etcd's snapshot", 30 * time.Minute, backupSave, "internal/etcdcluster/etcdadmin/snapshot.go", "SnapshotTimeout"},
	{"a test restore's API server", 5 * time.Minute, testRestore, "internal/master/testrestore/examine.go", "apiServerTimeout"},
	{"a member's defragmentation", 10 * time.Minute, defrag, "internal/etcdcluster/etcdadmin/upkeep.go", "defragTimeout"},
	{"a member's hash", 2 * time.Minute, defrag, "internal/etcdcluster/internal/tally/tally.go", "HashTimeout"},
	{"watchdog: a member starts", 10 * time.Minute, defrag, "internal/agent/repair/targets.go", "etcdGrace"},
	{"watchdog: an API server fills its caches", 20 * time.Minute, allPowerCut, "internal/watchdog/policy.go", "p.Work"},
	{"drill: the cluster recovers", 3 * time.Minute, apiStart, "internal/drill/session/run.go", "recoveryTimeout"},
	{"upgrade: one part of a master", 5 * time.Minute, masterUpgrade, "internal/ops/upgrade/rollout/runner.go", "changeTimeout"},
	{"upgrade: the previous master recovers", 2 * time.Minute, apiStart, "internal/ops/upgrade/rollout/run.go", "healthyWithin"},
	{"rotation: one restart", 5 * time.Minute, masterUpgrade, "internal/ops/converge/processes.go", "restartTime"},
	{"`hactl cert rotate-sa`, `rotate-ca`", time.Hour, rotation, "cmd/hactl/rotate.go", "rotateFlags"},
}
