// Package singleton runs a program that may run only once in a cluster. It starts the program
// when a term of internal/lease begins, and stops it before the term ends.
//
//	lease.Elector ──term──▶ Child ──▶ guard process ──▶ the command and its descendants
//	      │                   │           ▲ deadline, over a pipe
//	      └── sd_notify       └── health probe, crash budget
//
// Read the code in this order to see how a lock goes from free to held to lost:
//
//	runtime.go   the candidate is listed, and the elector waits for the lock    lease/campaign.go
//	child.go     the lock is taken, and the command starts under a guard        guarded.go, guard.go
//	guarded.go   the guard is told the deadline after each renewal              lease/holder.go
//	policy.go    the command ended: it is restarted, or the lock is handed over
//	child.go     the lease is lost: SIGTERM, and SIGKILL a moment later
//	guard.go     that did not happen in time: the guard kills or suspends the command at the deadline
//
// unit.go and manifest.go do the same for a systemd unit and for a static pod's manifest.
// cmd/podmaster/run.go puts the parts together.
//
// The guard is a second process of this program, between podmaster and the command. It is the
// dead man's switch: it kills the command and all its descendants at the deadline of the last
// renewal, or as soon as podmaster dies. It is the subreaper of descendants that daemonize, and
// podmaster is the subreaper of those that outlive the guard. If the guard dies, the kernel
// kills the command.
//
// The guard of a unit runs in its own unit (docs/adr/0013), and so does the guard of a manifest
// if podmaster itself runs in a unit. The guard of a manifest only removes the file; the pod's
// port or kubelet confirms that the pod has stopped.
//
// Gate forwards TCP connections during the term, in a process of its own. The kernel kills this
// process, and a command's guard, shortly before the term's deadline, even if they are stopped
// or starved (process.Fuse, docs/adr/0014).
//
// One case is not covered: a process that daemonized and was frozen together with podmaster and
// the guard is not killed in time. It does no harm if it works through the gate, or if the
// service that it uses checks tokens. See docs/guarantees.md.
package singleton
