//go:build e2e

package applier

import (
	"fmt"
	"strings"

	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/hactl/hactl/internal/addons"
	"github.com/hactl/hactl/test/must"
)

// set changes one field as that manager.
func (w *world) set(manager, manifest, pointer, value string) {
	w.Helper()
	patch := fmt.Sprintf(`[{"op": "add", "path": %q, "value": %s}]`, pointer, value)
	must.Do(w.T, w.kube.Patch(w.Context(), w.objects(manifest)[0], client.RawPatch(types.JSONPatchType, []byte(patch)), client.FieldOwner(manager)))
}

func controllersFields(w *world) {
	const (
		webhook = `{apiVersion: admissionregistration.k8s.io/v1, kind: ValidatingWebhookConfiguration, metadata: {name: NS}, webhooks: [
  {name: a.b.test, admissionReviewVersions: [v1], sideEffects: None, failurePolicy: Ignore, timeoutSeconds: 3, clientConfig: {caBundle: b2xk, service: {namespace: NS, name: s}}},
  {name: c.d.test, admissionReviewVersions: [v1], sideEffects: None, failurePolicy: Ignore, clientConfig: {caBundle: b2xk, service: {namespace: NS, name: s}}}]}`
		secret = "{apiVersion: v1, kind: Secret, metadata: {name: s, namespace: NS}, stringData: {tls.crt: '', password: old}}"
	)
	has := func() (all []any) {
		for _, hook := range w.live(webhook).Object["webhooks"].([]any) {
			hook := hook.(map[string]any)
			all = append(all, hook["clientConfig"].(map[string]any)["caBundle"], hook["failurePolicy"], hook["timeoutSeconds"])
		}
		return append(all, w.live(secret).Object["data"])
	}
	w.want("x", webhook, secret)
	w.expect("x", addons.Ready)
	w.set("injector", webhook, "/webhooks/0/clientConfig/caBundle", `"bmV3"`)
	w.set("injector", webhook, "/webhooks/0/failurePolicy", `"Fail"`)
	w.set("injector", webhook, "/webhooks/0/timeoutSeconds", "9")
	w.set("kubectl-edit", webhook, "/webhooks/1/failurePolicy", `"Fail"`)
	w.set("injector", secret, "/data/tls.crt", `"bmV3"`)
	w.set("injector", secret, "/data/password", `"bmV3"`)
	s := w.expect("x", addons.Ready)
	w.equal("after a repair", has(), "[bmV3 Fail 3 b2xk Ignore 10 map[password:b2xk tls.crt:bmV3]]")
	w.equal("repaired", []any{s.Repairs[0].Fields, s.Repairs[1].Fields},
		"[[/data/password (set by injector)] [/webhooks/0/timeoutSeconds (set by injector) /webhooks/1/failurePolicy (set by kubectl-edit)]]")

	changed := strings.NewReplacer("b2xk", "bmV4", "Seconds: 3", "Seconds: 4").Replace(webhook)
	w.equal("the reason", w.confirm(managed, changed, secret)[1].Reason, "left as it is: /webhooks/0/clientConfig/caBundle (set by injector) (and 1 more)")
	w.expect("x", addons.Ready)
	w.equal("after a change", has(), "[bmV3 Fail 4 bmV4 Ignore 10 map[password:b2xk tls.crt:bmV3]]")
}

func adoptedWebhook(w *world) {
	const webhook = `{apiVersion: admissionregistration.k8s.io/v1, kind: ValidatingWebhookConfiguration, metadata: {name: NS},
  webhooks: [{name: a.b.test, admissionReviewVersions: [v1], sideEffects: None, clientConfig: {caBundle: bmV3, service: {namespace: NS, name: s}}}]}`
	w.create(webhook)
	w.set("another-installer", webhook, "/webhooks/0/clientConfig/caBundle", `"b2xk"`)
	w.confirm(reckless, webhook)
	w.expect("x", addons.Ready)
	w.equal("has the manifest's CA", strings.Contains(fmt.Sprint(w.live(webhook).Object["webhooks"]), "caBundle:bmV3"), true)
}

func fight(w *world) {
	a := configMap("a", "1")
	w.want("x", a)
	w.pass("x")
	for round := 1; round <= fightRepairs; round++ {
		w.set("operator", a, "/data/k", `"theirs"`)
		w.elect()
		if s := w.expect("x", addons.Ready); s.Repairs[0].Times != round || (s.Message != "") != (round == fightRepairs) {
			w.Errorf("round %d: %+v", round, s)
		}
	}
	w.equal("drifted", w.expect("x", addons.Ready, "/data/k (set by operator)", annotationIgnore).Drifted, "[ConfigMap NS/a]")

	w.patch(a, `{"metadata":{"annotations":{"hactl.dev/ignore-fields":"/data/k"}}}`)
	w.set("operator", a, "/data/k", `"theirs"`)
	w.pass("x")
	w.equal("exempt by kubectl annotate", w.configMaps(), "a=theirs")
}

func exemptFields(w *world) {
	web := func(ignore, image string) string {
		return strings.NewReplacer("namespace: NS}", "namespace: NS, annotations: {hactl.dev/ignore-fields: '"+ignore+"'}}",
			"image: i", "args: [a, b], image: "+image).Replace(deployment(1, "a"))
	}
	const args = "/spec/template/spec/containers/*/args/1"
	if c := w.diff(managed, web(args+", spec.replicas", "i"))[0]; c.Action != Refused || !strings.Contains(c.Reason, `"spec.replicas" is no field`) {
		w.Errorf("a path that is no pointer: %+v", c)
	}
	w.want("x", web(args, "i"))
	w.pass("x")
	w.set("tuner", web("", "i"), "/spec/template/spec/containers/0/args", `["c", "d"]`)
	w.set("tuner", web("", "i"), "/spec/template/spec/containers/0", `{"name": "sidecar", "image": "s", "args": ["e", "f"]}`)
	w.want("x", web(args, "j"))
	w.pass("x")
	var got []any
	for _, c := range w.live(web("", "i")).Object["spec"].(map[string]any)["template"].(map[string]any)["spec"].(map[string]any)["containers"].([]any) {
		got = append(got, c.(map[string]any)["image"], c.(map[string]any)["args"])
	}
	w.equal("containers", got, "[s [e f] j [a d]]")
}
