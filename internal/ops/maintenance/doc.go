// Package maintenance takes a machine out of service, and brings it back.
//
//	begin.go   claim ──▶ draining ──▶ withdrawing ──▶ ready     the machine may go down
//	end.go                                            ending ──▶ no record
//	lapse.go   a maintenance that ends unless it is renewed
//	judge.go   what speaks against it; pure, and shared with check.go
//
// The state is a record in etcd (status/downtime), so any master can continue an interrupted command. The commands
// move pods themselves. A master's own agent stops and starts its units (agent/withdraw), and
// package restart counts it as down for as long as it has a record.
//
// Invariants:
//
//   - At most one master has a record. A record is only added if no other was since the decision.
//   - Pods are only evicted, never deleted, so their disruption budgets hold.
//   - The record says that a node was cordoned here before it is, and end uncordons no other.
package maintenance
