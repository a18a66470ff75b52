// Package worker makes a machine a node of a cluster, and undoes that.
//
//	ticket ──▶ cluster: the masters, their CA ──▶ a balancer of its own ◀── kubelet ──▶ Ready
//	                  ▲                                                      ▲
//	                  └── Fetch, now and then            runtime's socket and cgroup driver,
//	                                                     the cluster's settings, the machine's own
//
// If the cluster has joining.Settings (settings.go), Join also prepares the kernel and containerd
// (prepare.go), and ends with a check of the pod network. OnMaster (master.go) is the same join as a step of
// bootstrap.
//
// Guarantees:
//
//   - Every step notices whether its work is done. If Join is interrupted, running it again
//     continues.
//   - Before it replaces somebody else's file, it makes a copy, and says so. Before it changes a setting
//     of the machine, it records how Leave can undo that.
//   - The loss of a master does not affect the node: kubelet uses the balancer on its own
//     machine.
//   - The token is only on the machine until kubelet has its certificate.
//   - A master that runs pods does not stop being a node because of its configuration.
//
// This package installs no programs, and no pods besides that of the check.
package worker
