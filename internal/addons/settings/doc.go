// Package settings decides from what, and when, the built-in add-ons are rendered into the store.
//
//	bootstrap ── Record ───▶ ┌ cluster.yaml ┐
//	addon enable ─ Override ▶│ overrides    │──▶ render ──▶ addons.Store
//	each agent ── Follow ──▶ └ versions     ┘
//
// All of that is one key in etcd, so the result does not depend on which master renders.
//
//   - A file is recorded when it is new to the cluster, or a master goes back to it. A master that
//     keeps its file, or gets one that others had before, changes nothing.
//   - An override lasts until the file's own setting changes.
//   - Another version of hactl renders once all masters run it, which is also so after a rollback.
//     Before that, a newer one renders a changed file, and an older one nothing.
//   - kube-proxy has the version of the oldest master.
//
// A cluster without built-in add-ons has no such key. state.go has the rules, as pure functions.
package settings
