// Package node is the unit hactl-volumes, which backs up and restores the directories of a node's volumes.
//
//	volume ── mirror ──▶ .hactl/VOLUME/data ── restic ──▶ store ── restic ──▶ .hactl/VOLUME/restore ── rename ──▶ volume
//
// node.go runs one job of job.go at a time. disk.go measures deleted volumes, and names those that must make room.
//
// Invariants:
//
//   - It never deletes or overwrites a volume's directory, and only creates one that is complete, on request.
//   - It only writes to a repository while the masters confirm that the volume is this node's.
//   - An empty, outdated or failed copy does not become the latest one, and old copies are only pruned after the latest has passed a test.
package node
