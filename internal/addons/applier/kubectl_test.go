//go:build e2e

package applier

import (
	"fmt"
	"maps"
	"os/exec"
	"path/filepath"
	"reflect"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/hactl/hactl/internal/addons"
)

func workload(kind, spec, pod, container string) string {
	return fmt.Sprintf(`{apiVersion: apps/v1, kind: %s, metadata: {name: NAME, namespace: NS}, spec: {%s selector: {matchLabels: {app: a}},
  template: {metadata: {labels: {app: a}}, spec: {%s containers: [{%s name: c, image: i}]}}}}`, kind, spec, pod, container)
}

func service(spec string) string {
	return "{apiVersion: v1, kind: Service, metadata: {name: NAME, namespace: NS}, spec: {" + spec + "}}"
}

// inPlace has manifests before and after a change that kubectl apply makes.
var inPlace = map[string][2]string{
	"recreate": {workload("Deployment", "minReadySeconds: 5,", "", ""), workload("Deployment", "strategy: {type: Recreate},", "volumes: [{name: v, emptyDir: {}}],", "")},
	"rolling":  {workload("Deployment", "strategy: {type: Recreate},", "", ""), workload("Deployment", "", "", "")},
	"ondelete": {workload("StatefulSet", "", "", ""), workload("StatefulSet", "updateStrategy: {type: OnDelete, rollingUpdate: null},", "", "")},
	"volume":   {workload("DaemonSet", "", "volumes: [{name: v}],", ""), workload("DaemonSet", "", "volumes: [{name: v, secret: {secretName: s}}],", "")},
	"probe":    {workload("Deployment", "", "", "livenessProbe: {httpGet: {port: 80}},"), workload("Deployment", "", "", "livenessProbe: {tcpSocket: {port: 80}},")},
	"env": {
		workload("Deployment", "", "", "env: [{name: A, value: a}],"),
		workload("Deployment", "", "", "env: [{name: A, valueFrom: {fieldRef: {fieldPath: metadata.name}}}],"),
	},
	"empty":    {workload("Deployment", "", "nodeSelector: {a: b},", "args: [a],"), workload("Deployment", "", "nodeSelector: null,", "args: null, env: null, resources: null,")},
	"port":     {service("ports: [{name: web, port: 80}]"), service("ports: [{name: web, port: 8080}]")},
	"inside":   {service("type: LoadBalancer, externalTrafficPolicy: Local, ports: [{port: 80}]"), service("clusterIP: '', ports: [{port: 80}]")},
	"affinity": {service("sessionAffinity: ClientIP, ports: [{port: 80}]"), service("ports: [{port: 80}]")},
}

// The same changes are made by kubectl, by the applier, and by the applier as it adopts kubectl's objects.
func likeKubectl(w *world) {
	names := slices.Sorted(maps.Keys(inPlace))
	version := func(i int, prefixes ...string) (all []string) {
		for _, prefix := range prefixes {
			for _, name := range names {
				all = append(all, strings.Replace(inPlace[name][i], "NAME", prefix+name, 1))
			}
		}
		return all
	}
	kubectl := func(manifests []string) {
		w.Helper()
		cmd := exec.CommandContext(w.Context(), filepath.Join(w.bin, "kubectl"), "--kubeconfig", w.kubeconfig, "--cache-dir", w.TempDir(), "apply", "-f", "-")
		cmd.Stdin = strings.NewReader(strings.ReplaceAll("---\n"+strings.Join(manifests, "\n---\n"), "NS", w.ns))
		if out, err := cmd.CombinedOutput(); err != nil {
			w.Fatalf("kubectl: %v\n%s", err, out)
		}
	}
	agree := func(when string, i int) {
		w.Helper()
		spec := func(manifest string) any {
			o := w.live(manifest)
			unstructured.RemoveNestedField(o.Object, "spec", "clusterIP")
			unstructured.RemoveNestedField(o.Object, "spec", "clusterIPs")
			return o.Object["spec"]
		}
		for n, manifest := range version(i, "own-", "adopted-") {
			if ours, theirs := spec(manifest), spec(version(i, "kubectl-")[n%len(names)]); !reflect.DeepEqual(ours, theirs) {
				w.Errorf("%s: %s has\n%v\nbut kubectl leaves\n%v", when, w.live(manifest).GetName(), ours, theirs)
			}
		}
	}
	kubectl(version(0, "kubectl-", "adopted-"))
	w.want("x", version(0, "own-")...)
	w.expect("x", addons.Waiting)
	kubectl(version(1, "kubectl-"))
	adopt := managed
	adopt.Adopt = true
	for _, c := range w.confirm(adopt, version(1, "own-", "adopted-")...) {
		if c.Action != Update || c.Name == "own-recreate" && (strings.Contains(c.After, "maxSurge") || strings.Contains(c.After, "minReadySeconds")) {
			w.Errorf("%s: %s (%s)\n%s", c.Name, c.Action, c.Reason, c.After)
		}
	}
	w.expect("x", addons.Waiting)
	agree("after the change", 1)
	w.equal("repairs in the next pass", w.pass("x").Repairs, "[]")

	probe := strings.Replace(inPlace["probe"][1], "NAME", "own-probe", 1)
	w.set("kubectl-edit", probe, "/spec/template/spec/containers/0/livenessProbe", `{"exec": {"command": ["true"]}}`)
	w.equal("repairs after an edit", len(w.expect("x", addons.Waiting).Repairs), 1)
	agree("after an edit", 1)

	recreate := strings.Replace(inPlace["recreate"][0], "NAME", "own-recreate", 1)
	w.want("x", recreate)
	w.pass("x")
	w.equal("the strategy that the manifest no longer has", text(w.live(recreate), "spec", "strategy", "type"), "RollingUpdate")
}
