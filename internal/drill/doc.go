// Package drill causes failures on purpose, in one's own cluster, and measures what clients notice.
//
//	hactl drill run ── Judge: healthy? enough redundancy? ──▶ Run: clients begin (open loop, through the control-plane endpoint)
//	        └── Request ──▶ the agent of the affected master: Target
//	                        stores the request ──▶ causes the failure ──▶ repairs it when told, or when its time is over
//
// Guarantees:
//
//   - A failure is repaired even if the command that ordered it is gone or the agent was killed, and after a
//     reboot: the request is on the master's disk from before the failure until after its repair. Failures that
//     the agent may be unable to repair end by themselves: see Machine.
//   - Only one master is affected at a time, by one failure, and only in a healthy cluster.
//   - The repair stays possible: a network failure spares the agent's port, and a full disk keeps some space.
package drill
