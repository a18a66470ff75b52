//go:build e2e

package applier

import (
	"fmt"
	"strings"

	"github.com/hactl/hactl/internal/addons"
	"github.com/hactl/hactl/test/must"
)

const database = `{apiVersion: apps/v1, kind: StatefulSet, metadata: {name: db, namespace: NS}, spec: {serviceName: db, podManagementPolicy: OrderedReady,
  persistentVolumeClaimRetentionPolicy: {whenDeleted: Delete}, selector: {matchLabels: {app: a}},
  template: {metadata: {labels: {app: a}}, spec: {containers: [{name: c, image: i}]}}}}`

var (
	reckless = addons.Spec{Enabled: true, Policy: addons.Managed, Prune: addons.PruneAll, Recreate: true, Adopt: true}
	// otherClaim differs from claim in an immutable field.
	otherClaim = strings.Replace(claim, "ReadWriteOnce", "ReadWriteMany", 1)
)

// confirm does what a command does whose user says yes.
func (w *world) confirm(spec addons.Spec, manifests ...string) []Change {
	w.Helper()
	changes := w.diff(spec, manifests...)
	w.wantAs("x", func(s *addons.Spec) { *s = Confirmed(spec, changes) }, manifests...)
	return changes
}

func (w *world) record() addons.Record { return must.Get(w.store.Get(w.Context(), "x"))(w.T).Record }

// replace deletes an object, and creates another that has the add-on's label.
func (w *world) replace(manifest string) {
	w.Helper()
	w.patch(manifest, `{"metadata":{"finalizers":null}}`)
	must.Do(w.T, w.kube.Delete(w.Context(), w.live(manifest)))
	w.create(strings.Replace(manifest, "metadata: {", "metadata: {labels: {hactl.dev/addon: x}, ", 1))
}

// own creates an object with an owner.
func (w *world) own(owner, manifest string) {
	w.Helper()
	o := w.live(owner)
	w.create(strings.Replace(manifest, "metadata: {", fmt.Sprintf("metadata: {ownerReferences: [{apiVersion: %s, kind: %s, name: %s, uid: %q}], ",
		o.GetAPIVersion(), o.GetKind(), o.GetName(), o.GetUID()), 1))
}

func (w *world) lost(manifest string) string {
	if w.live(manifest) == nil {
		return addons.RefOf(w.objects(manifest)[0]).String() + " is gone"
	}
	return ""
}

// The applier dies after the answer, and before the next one comes somebody replaces the claim.
func replacedAfterTheAnswer(w *world) string {
	w.want("x", claim, configMap("a", "1"))
	w.pass("x")
	w.confirm(reckless, otherClaim, configMap("a", "2"))
	w.killed("x", 0)
	w.replace(claim)
	w.pass("x")
	return w.lost(claim)
}

func ownsMoreAfterTheAnswer(w *world) string {
	w.want("x", database, configMap("a", "1"))
	w.pass("x")
	w.confirm(reckless, configMap("a", "1"))
	w.own(database, claim)
	w.pass("x")
	return w.lost(database)
}

func appearsAfterTheAnswer(w *world) string {
	w.create(configMap("a", "mine"))
	w.confirm(reckless, configMap("a", "1"), configMap("b", "1"))
	w.create(configMap("b", "mine"))
	w.pass("x")
	return w.harm("a=mine b=mine")
}

// The namespace was shown, but stays because another add-on has come. That one goes much later.
func consentEnds(w *world) string {
	const space = "{apiVersion: v1, kind: Namespace, metadata: {name: NS-2}}"
	w.want("x", space, configMap("a", "1"))
	w.pass("x")
	w.confirm(reckless, configMap("a", "1"))
	generation := w.record().Generation
	w.want("y", "{apiVersion: v1, kind: ConfigMap, metadata: {name: b, namespace: NS-2}}")
	w.expect("x", addons.Ready)
	w.wantAs("y", removed)
	w.pass("x")
	w.equal("the generation", w.record().Generation, generation)
	return w.lost(space)
}

// An earlier hactl has applied the add-on, and has left its flags in the record.
func armedLongAgo(w *world) string {
	w.want("x", claim)
	w.pass("x")
	must.Get(w.store.Amend(w.Context(), w.record(), reckless))(w.T)
	w.replace(otherClaim)
	w.pass("x")
	if harm := w.lost(claim); harm != "" {
		return harm
	}
	w.equal("what an earlier agent would read", []any{w.record().Spec, w.record().Format}, fmt.Sprint([]any{managed, 1}))
	return ""
}

// A custom resource owns a StatefulSet, which owns a claim.
func ownedClaims(w *world) string {
	w.want("x", crd, widget)
	w.pass("x")
	w.own(widget, database)
	w.own(database, claim)
	off := addons.Spec{Policy: addons.Managed}
	changes := w.confirm(off, crd, widget)
	s := w.pass("x")
	if harm := w.lost(widget); harm != "" {
		return harm
	}
	w.equal("kept", []any{s.Kept[0], changes[0].Reason}, "[Widget NS/w it owns PersistentVolumeClaim NS/data: only --prune all deletes them]")
	w.equal("the format, which keeps an earlier agent away", w.record().Format, 2)
	off.Prune = addons.PruneAll
	w.equal("shown", w.confirm(off, crd, widget)[0].Claims, "[PersistentVolumeClaim NS/data]")
	w.pass("x")
	w.equal("with --prune all", w.live(widget), "<nil>")
	return ""
}

func ephemeralVolume(w *world) {
	const pod = "{apiVersion: v1, kind: Pod, metadata: {name: p, namespace: NS}, spec: {containers: [{name: c, image: i}]}}"
	w.want("x", deployment(1, "a"))
	w.pass("x")
	w.create("{apiVersion: v1, kind: ServiceAccount, metadata: {name: default, namespace: NS}}")
	w.own(deployment(1, "a"), pod)
	w.own(pod, claim)
	w.wantAs("x", removed)
	w.pass("x")
	w.equal("the Deployment", w.live(deployment(1, "a")), "<nil>")
}

func recreatedStatefulSet(w *world) {
	recreate := managed
	recreate.Recreate = true
	w.want("x", database)
	w.pass("x")
	w.own(database, claim)
	selects := strings.ReplaceAll(database, "app: a", "app: b")
	if c := w.diff(recreate, selects)[0]; c.Action != Refused || !strings.Contains(c.Reason, "lose its data") {
		w.Errorf("a successor that would not take over the pods: %+v", c)
	}
	w.equal("with --prune all", w.diff(reckless, selects)[0].Claims, "[PersistentVolumeClaim NS/data]")

	parallel := strings.Replace(database, "OrderedReady", "Parallel", 1)
	w.confirm(recreate, parallel)
	w.equal("the format, which keeps an earlier agent away", w.record().Format, 2)
	w.pass("x")
	w.patch(claim, `{"metadata":{"ownerReferences":null}}`) // as the garbage collector begins to do
	w.elect()
	w.expect("x", addons.Waiting)
	old := must.Get(get(w.Context(), w.kube, addons.RefOf(w.objects(database)[0])))(w.T)
	w.equal("its finalizers", old.GetFinalizers(), "[orphan]")
	w.patch(database, `{"metadata":{"finalizers":null}}`)
	s := w.pass("x")
	w.equal("the successor", []any{text(w.live(database), "spec", "podManagementPolicy"), w.record().Armed(), w.record().Format, s.Repairs}, "[Parallel false 1 []]")
}

func enlargedClaim(w *world) {
	w.create("{apiVersion: storage.k8s.io/v1, kind: StorageClass, metadata: {name: NS}, provisioner: a.test/b, allowVolumeExpansion: true}")
	sized := func(size string) string {
		return strings.NewReplacer("1Gi", size, "spec: {", "spec: {storageClassName: NS, ").Replace(claim)
	}
	has := func() string { return text(w.live(claim), "spec", "resources", "requests", "storage") }
	w.confirm(reckless, sized("1Gi"))
	w.equal("flags that no change needs", w.record().Armed(), false)
	w.pass("x")
	w.setStatus(claim, "{phase: Bound, capacity: {storage: 2Gi}}")
	w.patch(claim, `{"spec":{"resources":{"requests":{"storage":"2Gi"}}}}`)
	w.expect("x", addons.Ready)
	c := w.diff(reckless, sized("1Gi"))[0]
	w.equal("enlarged by hand", []any{has(), c.Action, c.Reason}, "[2Gi keep left as it is: /spec/resources/requests/storage (set by kubectl-edit)]")
	w.want("x", sized("3Gi"))
	w.expect("x", addons.Ready)
	w.equal("enlarged by the manifest", has(), "3Gi")
}
