// Package failover has the rules by which work leaves a node that has fallen silent. It is pure: it reads no
// clock, and does no I/O. DESIGN.md has the reasons and the proof.
//
//	masters ──ping──▶ kubelets    probe: who is silent?       Tally, Target: how far to go
//	node ──heartbeat──▶ witnesses witness: who vouches?       Guard: when the node stops its pods
//	master ──asks──▶ witnesses    since when have you not?    Promise.Kept: it has stopped them
//
// The agent's part nodefailover acts for the masters, and package fencer for a node. All that they share is on the
// Node object (marks.go), so any master can continue what another began.
//
// Invariants:
//
//   - A node that was never heard is never silent.
//   - A pod that must not run twice is only deleted after it has provably stopped.
//   - A network volume only moves after the kernel that had it mounted has ended.
//   - Any other pod is only deleted after its replacement is ready.
//   - Only a pod of a known Shape gets a replacement, at most one in an incident, and only if that cannot preempt.
//   - A node that reaches enough other nodes stops nothing, whatever happens to the masters.
package failover
