// Package helm makes the Helm releases of cluster.yaml, with the user's own helm.
//
//	Fetch ─▶ List ─▶ PlanUpgrade or PlanUninstall ─▶ the caller shows the Plan, and asks ─▶ Do
//	chart.go  list.go        plan.go, diff.go                                            client.go
//
// A chart may render differently each time, so a release is up to date if it was made from the same chart and values.
// Their digest is a label of the revision.
//
// Invariants:
//
//   - No variable leads helm to another cluster than the Client's.
//   - A release is hactl's only if its last revision has that label, and kube-system has a ConfigMap for it. The label
//     alone would let whoever can write a Secret have an administrator run the hooks in it.
//   - No plan has a Secret's values, or a chart's notes.
//
// It repairs no drift, and rolls nothing back.
package helm
