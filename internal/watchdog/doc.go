// Package watchdog restarts processes that hang. If a process ends, its supervisor restarts it.
// The watchdog deals with processes that exist but do not work, because they do not answer
// probes, or are stopped (state T).
//
//	probe ──┐
//	/proc ──┼─▶ Observation ─▶ History ─▶ Decide(policy, history, now) ─▶ Action{None|Hold|Restart, Reason}
//	deps  ──┘                                                               │
//	                             permit (one master at a time) ◀───────┘
//	                                │
//	                                └─▶ forced restart, its result awaited
//
// Invariants:
//
//   - A probe that hangs has failed. A single answer changes nothing.
//   - A process that does not answer is not restarted while one of its dependencies is sick: it
//     would lose its caches, and nothing would improve.
//   - Restarts of a unit have a back-off and a budget, which survive a restart of the watchdog
//     itself (Config.StateFile). Only one unit of this host is restarted at a time, and each
//     restart needs a permit (Config.Permit).
//   - Failures do not count if the watchdog itself was frozen.
//   - Each decision is a value with its reason. It is counted, and logged when it changes.
//
// The watchdog does not start units that were stopped on purpose, direct traffic (the balancer
// does), change etcd's membership, or reboot hosts.
//
// Decide and History.Observe are pure: they use no clock, goroutine or I/O. DESIGN.md has the
// rules, and the mutants that prove that each of them is tested.
package watchdog
