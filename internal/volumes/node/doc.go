// Package node is the unit hactl-volumes, which backs up and restores the directories of a node's volumes.
//
//	volume ── mirror ──▶ .hactl/VOLUME/data ── restic ──▶ store ── restic ──▶ .hactl/VOLUME/restore ── rename ──▶ volume
//
// node.go runs one task for each namespace, when schedule.go says so. save.go copies a task's volumes, and capture.go
// decides whose pods are paused for that. room.go and disk.go free a short disk: first of mirrors, then of deleted volumes.
//
// Invariants:
//
//   - It never deletes or overwrites a volume's directory, and only creates one that is complete, on request.
//   - It only writes to a repository while the masters confirm that the volume is this node's.
//   - An empty, outdated or failed copy does not become the latest one, and old copies are only pruned after the latest has passed a test.
package node
