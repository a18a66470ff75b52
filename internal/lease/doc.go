// Package lease elects the one candidate that may do some work, and ends its lease before the
// next lease can begin, even if machines, processes or answers are late, frozen, cut off or
// killed.
//
//	waiting ── taken ──▶ holding ── released ──▶ waiting
//	   ▲                    │ no renewal answered in time: the lease's context ends at
//	   │                    │ sent + TTL − StopTime, the work is dead by sent + TTL
//	   └── work dead ── stopping ── work alive ──▶ ErrStuck: the process must exit
//
// Guarantees:
//
//   - A deadline counts from the moment at which a renewal was sent, on a clock that keeps
//     running while the machine sleeps. No wall clock is read, and no two clocks are compared.
//   - A candidate takes the lock from a holder only after seeing no renewal for a whole TTL on
//     its own clock, in one transaction that fails if there was a renewal after all.
//   - Tokens only grow, so that a service can refuse requests of an older lease.
//   - The lock is released only when the work has stopped.
//
// The package depends only on a Lock and a Clock: etcdlock is the Lock on etcd, and leasetest
// has a Lock in memory and the test suite for both. It kills no process; internal/lease/singleton does,
// with a supervisor process beside it. DESIGN.md has the safety argument, the timing budget, and the
// cost of each decision.
package lease
