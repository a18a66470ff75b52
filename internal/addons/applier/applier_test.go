//go:build e2e

package applier

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/addons"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

func TestApplier(t *testing.T) {
	s := startServer(t)
	t.Run("safety", func(t *testing.T) { safety(t, s) })
	t.Run("a CA from a Secret", func(t *testing.T) { caFromSecret(s.world(t, nil)) }) // alone: its APIService is not available
	for name, run := range map[string]func(*world){
		"order":                 inOrder,
		"drift":                 drift,
		"replicas":              replicas,
		"immutable fields":      immutable,
		"adopt and release":     adoptAndRelease,
		"swap":                  swap,
		"no nodes":              noNodes,
		"a Job that expires":    expiringJob,
		"placeholders":          placeholders,
		"diff":                  diff,
		"a CRD that comes":      comingCRD,
		"Secrets":               secrets,
		"lead":                  lead,
		"killed while pruning":  killedWhilePruning,
		"late requests":         lateRequests,
		"an ephemeral volume":   ephemeralVolume,
		"a StatefulSet":         recreatedStatefulSet,
		"an enlarged claim":     enlargedClaim,
		"a controller's fields": controllersFields,
		"an adopted webhook":    adoptedWebhook,
		"a kept volume":         keptVolume,
		"a fight":               fight,
		"exempt fields":         exemptFields,
		"like kubectl":          likeKubectl,
		"MetalLB's key":         memberlistKey,
		"a Helm hook":           helmHook,
		"waiting is right":      waitingIsRight,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			run(s.world(t, nil))
		})
	}
}

func inOrder(w *world) {
	const (
		space   = "{apiVersion: v1, kind: Namespace, metadata: {name: NS-2, labels: null}}"
		shared  = "{apiVersion: v1, kind: Namespace, metadata: {name: NS}}"
		inside  = "{apiVersion: v1, kind: ConfigMap, metadata: {name: a, namespace: NS-2}}"
		role    = "{apiVersion: rbac.authorization.k8s.io/v1, kind: ClusterRole, metadata: {name: NS, namespace: needless}}"
		webhook = "{apiVersion: admissionregistration.k8s.io/v1, kind: ValidatingWebhookConfiguration, metadata: {name: NS}}"
	)
	sent := w.writes()
	w.want("x", webhook, widget, inside, role, crd, space, shared, invalid)
	w.expect("x", addons.Failed, "ConfigMap", "no key")
	w.equal("with an error", *sent, "[PATCH namespaces PATCH customresourcedefinitions PATCH clusterroles PATCH configmaps PATCH widgets]")
	*sent = nil
	w.want("x", webhook, widget, inside, role, crd, space, shared)
	w.equal("ready", w.expect("x", addons.Ready).Ready, 7)
	w.equal("without", *sent, "[PATCH validatingwebhookconfigurations]")
	w.equal("the owner of a namespace that existed", ownerOf(w.live(shared)), "")

	*sent = nil
	status := must.Get(w.kv.Get(w.Context(), layout.KeyAddons+"status/x"))(w.T).Kvs[0].Version
	inventory := must.Get(w.kv.Get(w.Context(), layout.KeyAddons+"inventory/x"))(w.T).Kvs[0].Version
	w.pass("x")
	w.equal("a second pass", *sent, "[]")
	w.equal("writes of the status", must.Get(w.kv.Get(w.Context(), layout.KeyAddons+"status/x"))(w.T).Kvs[0].Version, status)
	w.equal("writes of the inventory", must.Get(w.kv.Get(w.Context(), layout.KeyAddons+"inventory/x"))(w.T).Kvs[0].Version, inventory)

	w.wantAs("x", removed)
	w.pass("x")
	w.equal("removing", *sent, "[DELETE validatingwebhookconfigurations DELETE widgets DELETE configmaps DELETE clusterroles]")
}

func drift(w *world) {
	w.want("x", configMap("a", "1"), configMap("b", "1"))
	w.pass("x")
	tamper := func() {
		w.patch(configMap("a", ""), `{"data":{"k":"edited"}}`)
		must.Do(w.T, w.kube.Delete(w.Context(), w.live(configMap("b", ""))))
	}
	tamper()
	w.pass("x")
	w.equal("managed", w.configMaps(), "a=1 b=1")
	w.equal("events", w.events, "[x ready x repaired [ConfigMap NS/a ConfigMap NS/b]]")

	w.wantAs("x", func(s *addons.Spec) { s.Policy = addons.CreateOnce })
	tamper()
	w.equal("drifted", w.expect("x", addons.Ready).Drifted, "[ConfigMap NS/a]")
	w.equal("created once", w.configMaps(), "a=edited b=1")
}

func replicas(w *world) {
	has := func() int64 { return number(w.live(deployment(0, "a")), "spec", "replicas") }
	w.want("x", deployment(2, "a"))
	w.pass("x")
	w.patch(deployment(0, "a"), `{"spec":{"replicas":5}}`)
	w.want("x", strings.Replace(deployment(2, "a"), "image: i", "image: j", 1))
	w.pass("x")
	w.equal("after somebody has scaled it", has(), 5)
	w.want("x", deployment(3, "a"))
	w.pass("x")
	w.equal("after the manifest's number has changed", has(), 3)
}

func immutable(w *world) {
	recreate := func(s *addons.Spec) { s.Recreate = true }
	w.want("x", deployment(1, "a"), claim)
	w.pass("x")
	uid := w.live(deployment(1, "a")).GetUID()
	w.want("x", deployment(1, "b"), claim)
	w.expect("x", addons.Failed, "immutable", "--recreate")
	w.wantAs("x", recreate, deployment(-1, "b"), claim)
	w.expect("x", addons.Failed, "spec.replicas")
	w.equal("an object whose replacement is invalid", w.live(deployment(1, "a")).GetUID(), uid)
	w.wantAs("x", recreate, deployment(1, "b"), strings.Replace(claim, "ReadWriteOnce", "ReadWriteMany", 1))
	w.expect("x", addons.Failed, "PersistentVolumeClaim", "--prune all")
	w.equal("the selector", text(w.live(deployment(1, "b")), "spec", "selector", "matchLabels", "app"), "b")
	if w.live(claim) == nil {
		w.Error("the claim is gone")
	}
}

func adoptAndRelease(w *world) {
	w.create("{apiVersion: v1, kind: ConfigMap, metadata: {name: a, namespace: NS, annotations: {meta.helm.sh/release-name: shop}}, data: {k: mine, extra: mine}}")
	w.equal("its rival", w.diff(reckless, configMap("a", "1"))[0].Rival, "the Helm release shop")
	w.wantAs("x", func(s *addons.Spec) { s.Adopt = true }, configMap("a", "1")) // as an earlier hactl stores it
	w.expect("x", addons.Ready)
	w.equal("adopted", w.live(configMap("a", "")).Object["data"], "map[k:1]")
	w.wantAs("x", func(s *addons.Spec) { s.Removed, s.Prune = true, addons.PruneNone })
	w.pass("x")
	w.equal("released", []any{w.configMaps(), w.live(configMap("a", "")).GetLabels()}, "[a=1 map[]]")
}

func swap(w *world) {
	w.want("x", configMap("a", "x"))
	w.want("y", configMap("b", "y"))
	w.pass("x")
	w.pass("y")
	sent := w.writes()
	w.want("x", configMap("b", "x"))
	w.want("y", configMap("a", "y"))
	w.expect("x", addons.Progressing, "ConfigMap")
	w.expect("y", addons.Ready)
	w.expect("x", addons.Ready)
	w.equal("swapped", []any{w.configMaps(), *sent}, "[a=y b=x [PATCH configmaps PATCH configmaps]]")
}

func noNodes(w *world) {
	const api = "{apiVersion: apiregistration.k8s.io/v1, kind: APIService, metadata: {name: v1.NS.example}, spec: {group: NS.example, version: v1, groupPriorityMinimum: 1, versionPriority: 1}}"
	w.wantAs("x", func(s *addons.Spec) { s.BuiltIn = true }, deployment(2, "a"), api)
	w.equal("an outage without pods", w.expect("x", addons.Waiting).Outage, true)
	w.equal("an APIService without pods", w.live(api), "<nil>")
	web := w.live(deployment(2, "a"))
	web.Object["status"] = map[string]any{
		"observedGeneration": web.GetGeneration(), "replicas": int64(2), "updatedReplicas": int64(2), "readyReplicas": int64(1), "availableReplicas": int64(1),
		"conditions": []any{map[string]any{"type": "Available", "status": "True"}},
	}
	must.Do(w.T, w.kube.Status().Update(w.Context(), web))
	w.equal("an outage with one pod", w.pass("x").Outage, false)
	if w.live(api) == nil {
		w.Error("no APIService, although one of two pods is available")
	}
	w.equal("events", w.events, "[x waiting]")
}

const (
	job = `{apiVersion: batch/v1, kind: Job, metadata: {name: j, namespace: NS},
  spec: {ttlSecondsAfterFinished: 0, template: {spec: {restartPolicy: Never, containers: [{name: c, image: i}]}}}}`
	jobSucceeded = `{startTime: "2026-01-01T00:00:00Z", completionTime: "2026-01-01T00:00:01Z", succeeded: 1,
  conditions: [{type: SuccessCriteriaMet, status: "True"}, {type: Complete, status: "True"}]}`
	jobFailed = `{startTime: "2026-01-01T00:00:00Z", failed: 1, conditions: [{type: FailureTarget, status: "True"}, {type: Failed, status: "True"}]}`
)

func expiringJob(w *world) {
	// end does what Kubernetes does to a Job that ends, and that the applier finds later.
	end := func(status string) {
		w.setStatus(job, status)
		for range 3 {
			if live := w.live(job); live != nil && hasTTL(live) {
				must.Do(w.T, remove(w.Context(), w.kube, live, "Background"))
			}
			w.elect()
			w.pass("x")
		}
	}
	w.want("x", job)
	w.pass("x")
	end(jobFailed)
	w.equal("ready after a failure", w.pass("x").Ready, 0)
	must.Do(w.T, remove(w.Context(), w.kube, w.live(job), "Background"))
	w.pass("x")
	end(jobSucceeded)
	w.equal("after a second try", []any{w.live(job), w.pass("x").Ready}, "[<nil> 1]")

	w.want("x", job, invalid)
	w.expect("x", addons.Failed)
	end(jobSucceeded)
	w.equal("the Job beside an object that fails", w.live(job), "<nil>")
}

func helmHook(w *world) {
	hook := strings.NewReplacer("ttlSecondsAfterFinished: 0, ", "", "namespace: NS}", "namespace: NS, annotations: {helm.sh/hook: post-upgrade}}").Replace(job)
	w.want("x", hook)
	w.pass("x")
	next := strings.Replace(hook, "image: i", "image: j", 1)
	w.want("x", next)
	w.expect("x", addons.Failed, "immutable") // nobody was asked
	w.equal("without --recreate", w.confirm(managed, next)[0].Action, Recreate)
	w.expect("x", addons.Waiting)
}

func waitingIsRight(w *world) {
	const class = "{apiVersion: storage.k8s.io/v1, kind: StorageClass, metadata: {name: NS}, provisioner: a.test/b, volumeBindingMode: WaitForFirstConsumer}"
	w.want("x", strings.Replace(claim, "spec: {", "spec: {storageClassName: NS, ", 1), strings.Replace(service("type: LoadBalancer, ports: [{port: 80}]"), "NAME", "s", 1))
	w.expect("x", addons.Progressing, "not Bound")
	w.create(class)
	w.expect("x", addons.Ready, "has no external address")
	w.patch(claim, `{"metadata":{"annotations":{"volume.kubernetes.io/selected-node":"w1"}}}`)
	w.expect("x", addons.Progressing, "not Bound")
}

func placeholders(w *world) {
	const (
		role = `{apiVersion: rbac.authorization.k8s.io/v1, kind: ClusterRole, metadata: {name: NS}, rules: [],
  aggregationRule: {clusterRoleSelectors: [{matchLabels: {a: b}}]}}`
		webhook = `{apiVersion: admissionregistration.k8s.io/v1, kind: ValidatingWebhookConfiguration, metadata: {name: NS},
  webhooks: [{name: a.b.test, admissionReviewVersions: [v1], sideEffects: None, clientConfig: {caBundle: Cg==, service: {namespace: NS, name: s}}}]}`
	)
	w.want("x", role, webhook)
	w.expect("x", addons.Ready)
	w.patch(role, `{"rules":[{"apiGroups":[""],"resources":["pods"],"verbs":["get"]}]}`)
	live := w.live(webhook)
	set(live.Object["webhooks"].([]any)[0].(map[string]any), "Y2E=", "clientConfig", "caBundle")
	must.Do(w.T, w.kube.Update(w.Context(), live))
	sent := w.writes()
	w.expect("x", addons.Ready)
	w.equal("after controllers have filled them in", *sent, "[]")
}

func (w *world) diff(spec addons.Spec, manifests ...string) []Change {
	api := must.Get(Connect(w.kubeconfig))(w.T)
	defer api.Close()
	return must.Get(api.Diff(w.Context(), w.store, "x", spec, w.objects(manifests...)))(w.T)
}

var managed = addons.Spec{Enabled: true, Policy: addons.Managed}

func diff(w *world) {
	w.create(configMap("mine", "1"))
	w.want("x", configMap("same", "1"), configMap("changes", "1"), configMap("goes", "1"), claim)
	w.pass("x")
	before := w.configMaps()
	var got []string
	for _, c := range w.diff(managed, configMap("same", "1"), configMap("changes", "2"), configMap("mine", "2"), invalid, widget, crd,
		"{apiVersion: v1, kind: Namespace, metadata: {name: NS-2}}", "{apiVersion: v1, kind: ConfigMap, metadata: {name: new, namespace: NS-2}}",
		"{apiVersion: v1, kind: ConfigMap, metadata: {name: lost, namespace: nowhere}}", "{apiVersion: v1, kind: ConfigMap, metadata: {name: typo, namespace: NS}, dta: {}}",
		"{apiVersion: v1, kind: Gadget, metadata: {name: g}}") {
		got = append(got, fmt.Sprint(c.Index, ":", c.Name, ":", c.Action))
		if c.Name == "changes" && (!strings.Contains(c.Before, `k: "1"`) || !strings.Contains(c.After, `k: "2"`) || strings.Contains(c.After, "resourceVersion")) {
			w.Errorf("before:\n%safter:\n%s", c.Before, c.After)
		}
	}
	w.equal("changes", got, "[6:NS-2:create 5:widgets.NS.test:create 0:same:unchanged 1:changes:update 2:mine:refused 3:bad:refused 7:new:create "+
		"8:lost:refused 9:typo:refused 10:g:refused 4:w:create -1:data:keep -1:goes:delete]")
	w.equal("afterwards", []any{w.configMaps(), w.live(crd)}, "["+before+" <nil>]")
}

func secrets(w *world) {
	secret := func(name, data string) string {
		return fmt.Sprintf("{apiVersion: v1, kind: Secret, metadata: {name: %s, namespace: NS}, stringData: %s}", name, data)
	}
	w.want("x", secret("changes", "{a: hunter2, b: hunter2}"), secret("goes", "{a: hunter2}"))
	w.pass("x")
	next := []string{secret("changes", "{a: hunter3}"), secret("new", "{a: hunter2}"), secret("number", "{a: 271828}")}
	changes := w.diff(managed, next...)
	w.want("x", next...)
	said := fmt.Sprintf("%#v %s", changes, w.expect("x", addons.Failed, "number").Message)
	for _, value := range []string{"hunter", "aHVudGVy", "271828"} {
		if strings.Contains(said, value) || len(changes) != 4 {
			w.Errorf("%s shows in %s", value, said)
		}
	}
	w.equal("its keys", len(w.live(next[0]).Object["data"].(map[string]any)), 1)
}

// One add-on fails, and one waits for the CRD of another.
func lead(w *world) {
	changed := make(chan struct{}, 1)
	w.Changed = changed
	reaches := func(want string) {
		w.Helper()
		select {
		case changed <- struct{}{}:
		default:
		}
		testwait.For(w.T, want, 2*time.Minute, func() error {
			var got []string
			for _, a := range must.Get(w.store.List(w.Context()))(w.T) {
				got = append(got, a.Name+":"+string(a.Status.State))
			}
			if strings.Join(got, " ") != want {
				return fmt.Errorf("%v", got)
			}
			return nil
		})
	}
	w.want("a", invalid)
	w.want("b", widget)
	ctx, cancel := context.WithCancel(w.Context())
	defer cancel()
	ended := make(chan error, 1)
	go func() { ended <- w.Lead(ctx, w.lease) }()
	reaches("a:failed b:failed")
	w.want("c", crd)
	reaches("a:failed b:ready c:ready")
	w.wantAs("a", removed)
	w.wantAs("b", removed)
	w.wantAs("c", func(s *addons.Spec) { s.Enabled = false })
	reaches("c:disabled")
	must.Do(w.T, <-ended)
}

func keptVolume(w *world) {
	const (
		space  = "{apiVersion: v1, kind: Namespace, metadata: {name: NS-2}}"
		claim  = "{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: data, namespace: NS-2}, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1}}}}"
		volume = `{apiVersion: v1, kind: PersistentVolume, metadata: {name: NS, annotations: {pv.kubernetes.io/provisioned-by: hactl.dev/keep-deleted}}, spec: {
			accessModes: [ReadWriteOnce], capacity: {storage: 1}, hostPath: {path: /data}, persistentVolumeReclaimPolicy: Delete, claimRef: {namespace: NS-2, name: data, uid: old}}}`
	)
	w.want("x", configMap("a", "b"))
	w.expect("x", addons.Ready)
	w.create(volume)
	w.want("x", space, claim)
	w.expect("x", addons.Failed, "hactl undelete namespace/", "hactl volume discard")
	w.create("{apiVersion: v1, kind: Namespace, metadata: {name: NS-2, annotations: {hactl.dev/undeleting: old}}}")
	w.expect("x", addons.Failed, "pvc/data")
	w.patch(volume, `{"spec": {"claimRef": {"uid": null}}}`)
	w.expect("x", addons.Failed, "has finished")
	w.equal("the claim is missing", w.live(claim) == nil, true)
	w.patch(space, `{"metadata": {"annotations": null}}`)
	w.pass("x")
	w.equal("the claim is missing in the end", w.live(claim) == nil, false)
}
