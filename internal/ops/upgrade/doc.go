// Package upgrade decides in which steps a cluster gets from one version of Kubernetes, or of
// hactl itself, to another. The state of the upgrade is in etcd, where all masters see it.
//
//	record in etcd ──▶ Decide(record, now) ──▶ this master's turn: it does one part, and tests it
//	      ▲                                          │
//	      └─────────────── done, or failed ──────────┘
//
// Guarantees, whichever programs or machines fail meanwhile:
//
//   - Only one master changes at a time, and only one part of it. The first one is the canary:
//     once its API server has changed, the others wait for a while.
//   - No kube-scheduler or kube-controller-manager is ever newer than an API server that it can
//     reach. In an upgrade all API servers come first, in a downgrade last.
//   - The programs of a cluster are never more than one minor version apart.
//   - If a part fails, the upgrade stops until a user decides how to continue.
//
// Decide is a pure function. Package rollout replaces the programs, and package plan judges whether
// the cluster is ready for an upgrade.
package upgrade
