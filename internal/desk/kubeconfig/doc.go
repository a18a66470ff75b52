// Package kubeconfig writes a kubeconfig that survives the loss of any master.
//
// A kubeconfig's context has one address. If the cluster has a control-plane endpoint, that is it. Otherwise
// it is a loopback port, and the user is a credential plugin that makes sure that a forwarder listens there:
//
//	kubectl ──runs──▶ hactl __kubeconfig credential FILE ──starts──▶ hactl __kubeconfig forward FILE
//	   └──────────────────── TLS, passed through ─────────────▶ 127.0.0.1:PORT ──▶ a balancer that is ready
//
// file.go and entries.go write the file, plugin.go is what kubectl runs, forwarder.go moves the bytes, pick.go
// chooses a master, and lost.go decides when to end the connections to a master.
//
// Invariants:
//
//   - The file is the only state, and the only place of the key. The port is the only lock.
//   - A file without hactl's extension is never replaced. In a file that has it, others' entries stay.
//   - Connections are ended only if another master is ready.
//
// The forwarder does not balance load, and repeats nothing. See design/decisions/0039.
package kubeconfig
