// Package upkeep decides which maintenance etcd needs. It does none itself.
//
//	the members' status  ──▶ Next     ──▶ compact, defragment this member, disarm the alarm
//	sizes over time      ──▶ Forecast ──▶ when the database will be full
//
// Each master's agent decides only for itself, by the same rules, and acts while it has the
// cluster's restart lock. So no coordinator is needed, and an agent that dies leaves nothing
// unfinished.
//
// Everything here is a pure function: no clock, no goroutine, no I/O.
package upkeep
