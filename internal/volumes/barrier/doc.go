// Package barrier lets the nodes of a namespace pause its pods together, so that their copies are of one instant.
//
//	each node: Join ── catch up ── CaughtUp ── catch up ── Ready ── freeze ── Paused ── thaw
//
// A node posts each step on a board, and waits a limited time for the others. No clocks are compared.
//
// Paused names the set after the random values of the nodes that the caller has seen paused. Each node posts and looks
// during its own pause. So if two nodes get the same name, each has frozen its pods before the other has thawed. If that
// holds for all pairs, there was an instant at which all were frozen. A node that is late, or repeats a round, gets another name.
package barrier
