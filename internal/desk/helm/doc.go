// Package helm makes the Helm releases of cluster.yaml, with the user's own helm.
//
//	Fetch ─▶ List ─▶ PlanUpgrade or PlanUninstall ─▶ the caller shows the Plan, and asks ─▶ Do
//	chart.go  list.go           plan.go                                                  client.go
//
// A plan compares helm's dry run with the stored revisions and the live objects: review.go for the chart's objects,
// hooks.go for what hooks replace, failed.go for what failures have left, and missing.go for what is gone. The
// CRDs of crds.go are a step before that.
//
// A chart may render differently each time, so a release is up to date if it was made from the same chart and values.
// Their digest is a label of the revision.
//
// Invariants:
//
//   - No variable leads helm to another cluster than the Client's.
//   - A release is hactl's only if its last revision has that label, and kube-system has a ConfigMap for it. The label
//     alone would let whoever can write a Secret have an administrator run the hooks in it.
//   - Whatever deletes data is a risk of the plan, and no release starts empty while its volumes are kept.
//   - No plan has a Secret's values, or a chart's notes.
//
// It repairs no drift, and rolls nothing back.
package helm
