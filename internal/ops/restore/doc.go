// Package restore creates a cluster from a backup or an etcd snapshot, and undoes that.
//
// Start reading at Run. It opens the source (source.go), works out what would change on this machine
// (plan.go), and takes one of three ways:
//
//	dry run   restore.go   check and test the data, change nothing
//	offline   offline.go   write the files of a machine that is not running; it becomes the only member
//	online    online.go    the steps on each running master; it calls membership and converge
//
// Both ways that change something write keys and files with install.go, and learn from progress.go how
// far an earlier command came. Undo and PutBack are in undo.go.
//
// A machine's disk says in five places how far a restore has come:
//
//	journal      which backup it is, which cluster it replaces, and its last step   package journal
//	checkpoint   that it is unfinished, with the keys and files for an undo         package checkpoint
//	intent       that this machine may start a member                               package etcddata
//	generation   which cluster the data is of, and from which backup                package etcddata
//	aside        the old data, keys and configuration, as *.before-restore-*        install.go, package etcdrestore
//
// Invariants:
//   - The whole backup is read, and passes a test restore, before anything is stopped or replaced.
//   - Nothing is deleted: data, keys and configuration are moved aside or copied first.
//   - Only files that the configuration names are written, and none is overwritten.
//   - There are never two clusters: a restore refuses while an old member runs that does not take part. Only a
//     practice copy, which cannot reach the original, may run beside it.
//   - After an interruption at any point the same command continues, or Undo goes back.
//   - An upgrade that was in progress in the backup is paused.
//   - An operator keeps its status of volumes that are still there, if the replaced data has it (operated.go).
package restore
