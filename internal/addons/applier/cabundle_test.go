//go:build e2e

package applier

import (
	"fmt"

	"github.com/hactl/hactl/internal/addons"
	"github.com/hactl/hactl/test/must"
)

// caFromSecret takes an APIService through an upgrade, a rotation, a patch and a rollback.
func caFromSecret(w *world) {
	const secret = "{apiVersion: v1, kind: Secret, metadata: {name: cert, namespace: NS}}"
	service := func(annotations, more string) string {
		return fmt.Sprintf(`{apiVersion: apiregistration.k8s.io/v1, kind: APIService, metadata: {name: v1.NS.example, annotations: {%s}},
  spec: {group: NS.example, version: v1, groupPriorityMinimum: 1, versionPriority: 1, service: {namespace: NS, name: web}, %s}}`, annotations, more)
	}
	const from = annotationCAFrom + ": cert"
	earlier, verified := service("", "insecureSkipTLSVerify: true"), service(from, "insecureSkipTLSVerify: true")
	builtIn := func(s *addons.Spec) { s.BuiltIn = true }
	rollOut := func(updated int) {
		w.setStatus(deployment(2, "a"), fmt.Sprintf(`{observedGeneration: %d, replicas: 2, updatedReplicas: %d, readyReplicas: 2, availableReplicas: 2,
  conditions: [{type: Available, status: "True"}]}`, w.live(deployment(2, "a")).GetGeneration(), updated))
	}
	has := func(when, want string) {
		w.Helper()
		w.pass("x")
		if s := w.pass("x"); s.State == addons.Failed || len(s.Repairs) > 0 {
			w.Errorf("%s: %+v", when, s)
		}
		spec, _ := w.live(verified).Object["spec"].(map[string]any)
		w.equal(when, fmt.Sprint(spec["insecureSkipTLSVerify"], " ", spec["caBundle"]), want)
	}
	w.wantAs("x", builtIn, deployment(2, "a"), earlier)
	w.pass("x")
	rollOut(2)
	has("in the earlier release", "true <nil>")
	defer func() { must.Do(w.T, w.kube.Delete(w.Context(), w.live(verified))) }() // it is not available, which spoils discovery

	w.wantAs("x", builtIn, secret, deployment(2, "a"), verified)
	has("while the Secret is empty", "true <nil>")
	rollOut(1)
	w.patch(secret, `{"data": {"ca.crt": "b2xk"}}`)
	has("while an old pod serves", "true <nil>")
	w.equal("applied meanwhile", must.Get(w.store.Inventory(w.Context(), "x"))(w.T).Applied, 1)
	rollOut(2)
	has("after the upgrade", "<nil> b2xk")

	cache := map[addons.Ref]string{} // as the applier keeps it between passes
	for _, ca := range []string{"b2xk", "bmV3"} {
		w.patch(secret, `{"data": {"ca.crt": "`+ca+`"}}`)
		for range 2 {
			if _, _, err := w.once(w.Context(), w.lease, must.Get(w.store.Get(w.Context(), "x"))(w.T), cache); err != nil {
				w.Fatal(err)
			}
		}
		w.equal("in a rotation", text(w.live(verified), "spec", "caBundle"), ca)
	}
	w.patch(secret, `{"data": null}`)
	has("while the Secret is empty again", "<nil> bmV3")

	w.wantAs("x", builtIn, secret, deployment(2, "a"), service(from, "caBundle: b3du"))
	w.patch(secret, `{"data": {"ca.crt": "bmV3"}}`)
	has("with the user's CA", "<nil> b3du")
	w.wantAs("x", builtIn, secret, deployment(2, "a"), verified)
	has("without the user's patch", "<nil> bmV3")

	w.wantAs("x", builtIn, deployment(2, "a"), earlier) // which is also what an earlier applier makes of the new manifest
	has("after a rollback", "true <nil>")
}
