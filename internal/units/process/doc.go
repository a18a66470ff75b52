// Package process starts programs in a way that they can always be ended: each in its own
// process group, with a parent-death signal, and without races against the reuse of PIDs.
//
//	Start ─▶ one goroutine, locked to its thread: fork ─ wait ─ kill the group ─ reap ─▶ Done
//
// Invariants:
//
//   - The parent-death signal works. The kernel sends it when the *thread* ends that forked,
//     and Go ends idle threads. So the goroutine that forks stays locked to its thread and then
//     waits for the child, and the thread lives as long as the child. If the parent dies
//     between fork and prctl, the child notices that (with syscall.SysProcAttr.Pdeathsig it
//     compares the parent's PID afterwards).
//   - No signal goes to a process group whose number may have been reused, because the leader
//     is reaped only after its group got the last SIGKILL.
//   - Other processes are signalled through a pidfd, after a check of their start time.
//   - A KillTimer makes the kernel kill the calling process, whatever state it is in.
//   - Companions, which belong to the calling process and not to its work, survive when the work
//     and its descendants are killed.
//
// The package does not restart, log or count, and does not follow processes into other PID
// namespaces. A program with set-uid or file capabilities loses the parent-death signal at exec
// (prctl(2)). Remaining finds processes that have left the group only if they kept their
// environment, or their parents are alive.
package process
