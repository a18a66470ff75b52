// Package gray takes the leadership and the clients away from a member that works, but badly (ADR 52).
//
//	own syncs are slow ──────────────────────▶ ask the others ──▶ a healthy majority ──▶ it elects another leader,
//	the leader answers late, and loses knocks ─▶                  agrees                 or the leader answers
//	                                                                                     this member's clients
//
//	rule.go   what counts as a fault, and who may judge it (pure)
//	judge.go  the loops
//	ask.go    the question to another member, and its answer
//
// Only the time of a sync and lost packets count. Neither depends on who leads, or on how busy a process is, so a
// verdict does not follow the leadership. Raft's own rules decide who wins the election.
//
// With the addition turned off, a verdict only makes etcd's own request to transfer the leadership.
package gray
