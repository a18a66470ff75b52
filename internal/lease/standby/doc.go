// Package standby lets a kube-scheduler fill its caches before podmaster has the lease, without
// letting it schedule.
//
//	supervisor ── "the lease has begun" ──▶ Main ── starts ──▶ kube-scheduler
//	                                         │ proxy ◀─────────────┘ watches, bindings, events
//	                                         ▼
//	                                    the API servers
//
// kube-scheduler fills its caches first, and then waits for its own leader election. Main turns that
// election on, and replaces the scheduler's kubeconfig. Until the lease begins, the proxy forwards
// reads, refuses writes, and leaves the election's request unanswered. From then on it forwards
// everything. It tells the election that it has won once the scheduler's caches have the last holder's
// decisions (catchup.go). No Lease is stored in the cluster.
//
// The proxy knows no deadline and never closes again: the supervisor kills or suspends it together with
// the scheduler, like any command (internal/lease/singleton). design/decisions/0034 has the reasons.
package standby
