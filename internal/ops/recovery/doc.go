// Package recovery restarts a cluster that has permanently lost most of its masters, from the data
// on a surviving one. It needs no backup.
//
//	ask every master ──▶ Assess: who has the newest data? is it refused? ──▶ on that master:
//	stop its member ▶ replay its log ▶ backup ▶ new cluster of one ▶ start ▶ the others join it
//
// Guarantees:
//
//   - Nothing is done while a quorum is still possible: every missing voter must have reported
//     that its data is lost, or the user must have said so.
//   - The newest data is that whose last log entry has the highest term and, within it, the
//     highest index. The whole log counts, even entries that the member did not know to be
//     committed: the lost leader may have confirmed them to a client.
//   - The old data is moved aside, never deleted.
//   - If the command is killed at any point, running it again continues.
//
// Keep makes one cluster of two. Bump is a recovery of a cluster that has its quorum, for the sake of the raised revision.
// converge.DropCache restarts an API server that has seen the old data.
//
// A plain recovery does not touch the other members. Each master's agent notices that the cluster has
// a new generation, and makes its member join that (internal/agent).
package recovery
