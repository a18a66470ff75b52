// Package etcdcluster runs one etcd member of the control plane in this process.
//
//	intent ──▶ decideStart ──▶ embed.Etcd ──▶ READY=1, role, WATCHDOG=1
//	   ▲           ▲ data            │
//	   └───────────┴──── record ◀────┘        which member this machine is, kept outside the data
//
// Only hactl etcd run needs it. Everything else uses the packages below it:
//
//	etcdconf     a member's configuration, from cluster.yaml
//	etcddata     a member's files, whether or not it runs: intent, generation, log, database
//	etcdadmin    a running cluster from outside: status, membership, alarms, defragmentation, snapshots
//	upkeep       which maintenance is due
//	etcdrestore  a new generation from a snapshot or from a survivor's log, offline
//	additions    what hactl adds to etcd
//
// Guarantees:
//
//   - A restart never changes which member a machine is. Creating or joining a cluster takes an
//     intent, which is written first and can be used only once. If there is data, it alone decides
//     which member the machine is.
//   - A machine that has lost its data never votes under its old ID: it refuses to start (exit
//     code 3) until it is made a new member, which begins as a learner.
//   - READY=1 means that clients are served, and WATCHDOG=1 that a read was just answered. A
//     member without a quorum is waiting, not unhealthy.
//   - Stopping takes a limited time: the member hands its leadership over, ends streams and
//     closes. If that hangs, the process exits anyway, because every acknowledged write is on disk.
//
// The member starts no backup, repair or membership change; agents and commands do. etcd exits the
// process when its disk fails (after logging why), so nothing else that must survive may run in it.
package etcdcluster
