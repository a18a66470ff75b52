// Package singleton runs a program that may run only once in a cluster. It starts the program
// when a lease begins, and stops it before the lease ends.
//
//	lease.Elector ──lease──▶ Child ──▶ supervisor process ──▶ the command and its descendants
//	      │                    │           ▲ deadline, over a pipe
//	      └── sd_notify        └── health probe, crash budget
//
// Read the code in this order to see how a lock goes from free to held to lost:
//
//	runtime.go     the candidate is listed, and the elector waits for the lock (lease/campaign.go)
//	child.go       the lock is taken, and the command starts under a supervisor
//	supervised.go  the supervisor is told the deadline after each renewal (lease/holder.go)
//	policy.go      the command ended: it is restarted, or the lock is handed over
//	child.go       the lease is lost: SIGTERM, and SIGKILL a moment later
//	supervisor.go  that did not happen in time: the supervisor kills or suspends the command at the deadline
//
// unit.go and manifest.go do the same for a systemd unit and for a static pod's manifest. warm.go starts
// a command before its lease.
// cmd/podmaster/run.go puts the parts together.
//
// The supervisor is a second process of this binary, between podmaster and the command. It is the
// dead man's switch: it kills the command and all its descendants at the deadline of the last
// renewal, or as soon as podmaster dies. It is the subreaper of descendants that daemonize, and
// podmaster is the subreaper of those that outlive the supervisor. If the supervisor dies, the kernel
// kills the command. Only process lists, unit names and errors still call the supervisor "guard".
//
// The supervisor of a unit runs in its own unit (design/decisions/0013), and so does the supervisor of a manifest
// if podmaster itself runs in a unit. The supervisor of a manifest only removes the file; the pod's
// port or kubelet confirms that the pod has stopped.
//
// Gate, the fencing proxy, forwards TCP connections during the lease, in a process of its own. The kernel kills this
// process, and a command's supervisor, shortly before the lease's deadline, even if they are stopped
// or starved (process.KillTimer, design/decisions/0014).
//
// One case is not covered: a process that daemonized and was frozen together with podmaster and
// the supervisor is not killed in time. It does no harm if it works through the gate, or if the
// service that it uses checks tokens. See internal/lease/FENCING.md.
package singleton
