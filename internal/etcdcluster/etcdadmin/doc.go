// Package etcdadmin observes and changes a running etcd cluster from outside: its membership, leader,
// alarms, defragmentation and snapshots.
//
//	Observe ──▶ []MemberStatus ──▶ Guard ──▶ one Step ──▶ Observe …
//
// Guarantees:
//
//   - The membership changes one step at a time, and never if the healthy voters are fewer than a
//     quorum, or would be afterwards. The rules (Guard, RemovalsBeforeAdd) are pure functions.
//   - A step that was already taken is no error, so an interrupted change can be repeated.
//   - Only a majority of the voters can declare a member corrupt.
//   - Observing needs no quorum, and each member has its own deadline.
//
// It acts only when it is called. Package upkeep decides which maintenance is due.
package etcdadmin
