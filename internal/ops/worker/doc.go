// Package worker makes a machine a node of a cluster, and undoes that.
//
//	ticket ──▶ cluster: the masters, their CA ──▶ a balancer of its own ◀── kubelet ──▶ Ready
//	                  ▲                                                      ▲
//	                  └── Fetch, now and then            runtime's socket and cgroup driver,
//	                                                     the cluster's settings, the machine's own
//
// Guarantees:
//
//   - Every step notices whether its work is done. If Join is interrupted, running it again
//     continues.
//   - Before it replaces somebody else's file, it makes a copy, and says so.
//   - The loss of a master does not affect the node: kubelet uses the balancer on its own
//     machine.
//   - The token is only on the machine until kubelet has its certificate.
//
// This package does not install a container runtime, kubelet or network plugin.
package worker
