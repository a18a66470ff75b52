// Package upgrade decides in which steps a cluster gets from one version of Kubernetes, or of
// hactl itself, to another. The state of the upgrade is in etcd, where all masters see it.
//
//	record in etcd ──▶ Decide(record, now) ──▶ the next master does one part, and verifies it
//	      ▲                                          │
//	      └─────────────── done, or failed ──────────┘
//
// All masters do one part before any does the next: the binaries, the API server, the controllers; or for hactl, the
// binaries and hactl. A rollback takes the masters in reverse.
//
// Guarantees, whichever processes or machines fail meanwhile:
//
//   - Only one master changes at a time, and only one part of it. The first one is the canary:
//     once its API server has changed, the others wait for a while.
//   - No kube-scheduler or kube-controller-manager is ever newer than an API server that it can
//     reach. In an upgrade all API servers come first, in a downgrade last.
//   - The components of a cluster are never more than one minor version apart.
//   - In an upgrade of two steps, no binary of the new minor release starts without emulating the old one,
//     until a finalization begins, which is a record of its own (ADR 37).
//   - If a part fails, the upgrade stops until a user decides how to continue. So it does after a restore
//     or a recovery.
//
// This package has the record, whose Kind says what it does, and Decide, a pure function. The rest is in
// its subpackages:
//
//	plan        the pre-upgrade checks, and the order of the masters
//	control     what a user does: start, pause, continue, finalize, roll back, show the progress
//	rollout     what each master does
//	artifacts   the binaries and packages, and how they reach each master
package upgrade
