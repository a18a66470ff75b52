// Package restore creates a cluster from a backup or an etcd snapshot, and undoes that.
//
// Start reading at Run. It opens the source (source.go), works out what would change on this machine
// (plan.go), and takes one of three ways:
//
//	dry run   restore.go   check and test the data, change nothing
//	offline   offline.go   write the files of a machine that is not running; it becomes the only member
//	online    online.go    run the list of steps in steps.go, on each running master
//
// Both ways that change something write keys and files with install.go. Undo and PutBack are in undo.go.
// Only the first master uses its copy of the backup (createOrJoin, package etcdrestore); the others get the data from it.
//
// The journal is the record of a restore's progress: which backup and moment it is, which cluster it replaces, and its
// last step. Only progress.go reads it. Whether the data has been replaced is not recorded, because a crash could
// make such a record wrong: the data names its own cluster.
//
// What an undo needs is kept apart, since the next command overwrites the journal. Package checkpoint has the old keys and
// configuration, and marks the machine while they may not fit its data: from when the units stop until converge's
// step start. The old data is in *.before-restore-*.
//
// Invariants:
//   - The whole backup is read, and passes a test restore, before anything is stopped or replaced.
//   - Nothing is deleted: data, keys and configuration are moved aside or copied first.
//   - Only files that the configuration names are written, and none is overwritten.
//   - There are never two clusters: a restore refuses while an old member runs that does not take part. Only a
//     practice copy, which cannot reach the original, may run beside it.
//   - After an interruption at any point the same command continues, or Undo goes back.
//   - An upgrade that was in progress in the backup is paused.
//   - An operator keeps its status of volumes that are still there, if the replaced data has it (operated.go). So do
//     leader records, and StatefulSets' pods that were only recreated (present.go).
//   - No pod of the backup starts while a node still runs another in its place (package podhold).
package restore
