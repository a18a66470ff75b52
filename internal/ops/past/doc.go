// Package past tells what Kubernetes' objects were, and when they changed.
//
//	full backup ─▶ its chain of changes ─▶ … ─▶ full backup ─▶ its chain ─▶ the running etcd
//
// sources.go finds these, and replay.go reads them in order. The running etcd is read like a backup, from a snapshot.
// A snapshot has every change since etcd's last compaction, which is 5 to 10 minutes ago. So a recent deletion is
// known exactly, even if there is no backup at all. Where no source has the changes, only the states before and
// after them can be compared. history.go and deletion.go ask the questions, and types.go resolves the names in them.
//
// Memory holds the names of the selected objects. Their values are in a temporary file that has no name, and stay
// encrypted there if they are in etcd. That file does not grow with the number of changes. The package changes no object.
package past
