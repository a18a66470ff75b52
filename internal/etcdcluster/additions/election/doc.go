// Package election gets etcd a new leader sooner than Raft's timeout of one to two seconds (ADR 17).
//
//	peerlink.go     a connection to another member's process, which notices its death
//	leaderwatch.go  one such link to each member
//	succession.go   who campaigns when the leader is lost or deposed, when, and how often
//	handover.go     a leader that stops, or is defragmented, names its successor
//
// It only decides when to ask for votes. Raft's own rules decide who wins.
package election
