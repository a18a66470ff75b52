//go:build e2e

package apply

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/base/exitcode"
)

// withEmptyChart returns a workplace with a namespace of its own, whose entry app has the chart ./chart.
func (w *workplace) withEmptyChart() *workplace {
	dir := w.TempDir()
	w = &workplace{T: w.T, devMaster: w.devMaster, dir: dir, namespace: w.namespace + "-" + filepath.Base(dir)}
	w.types("mkdir -p chart/templates chart/crds chart/charts/off/crds")
	w.write("chart/Chart.yaml", "{apiVersion: v2, name: chart, version: 1.0.0, deprecated: true, dependencies: [{name: 'off', condition: sub}]}")
	w.write("chart/charts/off/Chart.yaml", "{apiVersion: v2, name: 'off', version: 1.0.0}")
	w.write("chart/values.yaml", "sub: false")
	w.entry("")
	return w
}

func (w *workplace) entry(fields string) {
	w.entries = fmt.Sprintf("app: {helm: ./chart, namespace: %s, %s}", w.namespace, fields)
}

func (w *workplace) templates(objects ...string) {
	w.write("chart/templates/all.yaml", "---\n"+strings.Join(objects, "\n---\n"))
}

func (w *workplace) wantField(object, path, want string) {
	w.Helper()
	if got := w.get("-n", w.namespace, object, "--ignore-not-found", "-o", "jsonpath={"+path+"}"); got != want {
		w.Fatalf("%s of %s is %q; want %q", path, object, got, want)
	}
}

const (
	aClaim = `{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: data, annotations: { %s }},
  spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi} } } }`
	aDeployment = `{apiVersion: apps/v1, kind: Deployment, metadata: {name: web}, spec: {replicas: %d, selector: {matchLabels: {app: web}},
  template: {metadata: {labels: {app: web}}, spec: {containers: [{name: web, image: web, env: [{name: MODE, value: normal}%s]}]}}}}`
)

// sharedObjects has a chart with its own namespace, another release in it, and a CRD in several versions.
func (w *workplace) sharedObjects() {
	group := w.namespace + ".example.com"
	crd := func(file, plural, fields string) {
		w.write(file, fmt.Sprintf(`{apiVersion: apiextensions.k8s.io/v1, kind: CustomResourceDefinition, metadata: {name: %[1]ss.%[2]s}, spec: {group: %[2]s,
  scope: Namespaced, names: {kind: X%[1]s, plural: %[1]ss}, versions: [{name: v1, served: true, storage: true,
  schema: {openAPIV3Schema: {type: object, properties: {%[3]s}}}}]}}`, plural, group, fields))
	}
	const host, both = "host: {type: string}", "host: {type: string}, port: {type: string}"
	namespace := "{apiVersion: v1, kind: Namespace, metadata: {name: " + w.namespace + ", labels: {pod-security.kubernetes.io/enforce: restricted}}}"
	route := "{apiVersion: " + group + "/v1, kind: Xroute, metadata: {name: a}, host: a, %s}"
	crd("chart/crds/route.yaml", "route", host)
	crd("chart/charts/off/crds/unused.yaml", "unused", host)
	w.templates(namespace, fmt.Sprintf(route, ""))
	w.entry("crds: skip")
	w.fails(exitcode.Usage, "take crds: skip out")
	w.entry("")
	r, err := w.apply()
	if w.check(err); len(r.Addons) != 1 || r.Addons[0].Release == nil {
		w.Fatalf("the result has not one entry for the release: %+v", r.Addons)
	}
	w.wantIn(w.said, "create CustomResourceDefinition routes.", "create Xroute a", "chart is deprecated")
	w.wantField("crd/unuseds."+group, ".metadata.name", "")
	w.types("cp -r chart old && rm old/templates/*")

	crd("chart/crds/route.yaml", "route", both)
	w.templates(namespace, fmt.Sprintf(route, "port: http"))
	w.fails(exitcode.Refused, "lacks v1.port: set crds: update in addons.app")
	w.entry("crds: update")
	w.changes(true)
	w.changes(false)

	app := w.entries
	w.entries = app + ", old: {helm: ./old, crds: update, namespace: " + w.namespace + "}"
	w.fails(exitcode.Refused, "its objects lose v1.port")
	w.entries = app + ", old: {helm: ./old, namespace: " + w.namespace + "}"
	w.changes(true)
	w.wantField("routes."+group+"/a", ".port", "http")
	w.wantField("namespace/"+w.namespace, `.metadata.labels.pod-security\.kubernetes\.io/enforce`, "restricted")

	w.types("kubectl delete crd routes." + group)
	w.entries = app
	w.changes(false)
	w.wantIn(w.said, "lacks CustomResourceDefinition routes.", "lacks Xroute a; to create what is missing, apply with --recreate app")
	w.changes(true, "--recreate=app")
	w.wantField("routes."+group+"/a", ".port", "http")

	crd("chart/templates/gate.yaml", "gate", both+", path: {type: string}")
	w.changes(true)
	w.write("gate.json", `{"apiVersion": "`+group+`/v1", "kind": "Xgate", "metadata": {"name": "a"}, "port": "http"}`)
	w.types("kubectl wait --for=condition=Established crd/gates." + group + "; rm -rf .kube; kubectl create -f gate.json -n " + w.namespace)
	crd("chart/templates/gate.yaml", "gate", both)
	w.changes(true) // no object has a path
	crd("chart/templates/gate.yaml", "gate", host)
	crd("chart/crds/late.yaml", "late", host)
	w.fails(exitcode.Refused, "lose v1.port")
	w.wantField("crd/lates."+group, ".metadata.name", "")
	if w.changes(true, "--yes"); strings.Count(w.asked, "?") != 1 {
		w.Fatal("not one question:", w.asked)
	}

	w.entries = ""
	w.changes(true, "--prune", "--yes")
	w.wantIn(w.said, "Namespace "+w.namespace+" is deleted, with its data")
}

func (w *workplace) hooksAndFailures() {
	const (
		hook    = "helm.sh/hook: 'post-install,post-upgrade'"
		login   = "{apiVersion: v1, kind: Secret, metadata: {name: login, annotations: {" + hook + "}}, stringData: {word: {{ randAlphaNum 9 | quote }} }}"
		service = "{apiVersion: v1, kind: Service, metadata: {name: console}, spec: {type: NodePort, ports: [{port: 9000}]}}"
	)
	w.templates(fmt.Sprintf(aDeployment, 1, ""), login, fmt.Sprintf(aClaim, hook))
	w.timeout = 2 * time.Second
	w.fails(exitcode.TimedOut, "set wait: false in addons.app, because the hook")
	w.timeout = 0
	w.entry("wait: false")
	w.changes(true)
	word, uid := w.data("secret/login", "word"), w.get("-n", w.namespace, "pvc/data", "-o", "jsonpath={.metadata.uid}")

	w.templates(fmt.Sprintf(aDeployment, 0, ""), login, fmt.Sprintf(aClaim, hook))
	w.fails(exitcode.Refused, "PersistentVolumeClaim data is deleted, with its data")
	w.wantIn(w.said, "Secret login gets another word")
	w.wantField("secret/login", ".data.word", word)
	w.wantField("pvc/data", ".metadata.uid", uid)

	w.entry("")
	w.timeout = 2 * time.Second
	w.templates(fmt.Sprintf(aDeployment, 1, ", {name: CONSOLE, value: a}"), service)
	w.fails(exitcode.TimedOut, "create Service console")
	w.templates(fmt.Sprintf(aDeployment, 1, ", {name: DEBUG, value: a}"))
	w.fails(exitcode.TimedOut, "delete Service console")
	w.timeout = 0
	w.templates(fmt.Sprintf(aDeployment, 0, ""))
	w.changes(true)
	w.wantIn(w.said, "delete Service console", "undoes a failed revision")
	w.wantField("service/console", ".metadata.name", "")
	w.wantField("deployment/web", "..env[*].name", "MODE")
	w.changes(false)
	if strings.Contains(w.said, w.namespace) {
		w.Fatal("a release that is in order has a note")
	}
}

func (w *workplace) keptData() {
	w.templates(fmt.Sprintf(aClaim, ""))
	w.write("volume.yaml", fmt.Sprintf(`{apiVersion: v1, kind: PersistentVolume,
  metadata: {name: %s, annotations: {pv.kubernetes.io/provisioned-by: hactl.dev/keep-deleted}},
  spec: {claimRef: {namespace: %[1]s, name: data, uid: deleted}, persistentVolumeReclaimPolicy: Delete, capacity: {storage: 1Gi},
  accessModes: [ReadWriteOnce], local: {path: /data},
  nodeAffinity: {required: {nodeSelectorTerms: [{matchExpressions: [{key: a, operator: Exists}]}]}}}}`, w.namespace))
	w.types("kubectl create -f volume.yaml")
	w.entry("wait: false")
	w.fails(exitcode.Refused, "hactl undelete namespace/"+w.namespace, "--yes")
	w.wantField("namespace/"+w.namespace, ".metadata.name", "")
	w.types("kubectl delete -f volume.yaml")
	w.changes(true)
}

// namesAndRepositories takes over a release with a built-in add-on's name, beside a directory with its chart's name.
func (w *workplace) namesAndRepositories() {
	const origin = "{apiVersion: v1, kind: ConfigMap, metadata: {name: {{ .Release.Name }} }, data: {origin: %s}}"
	w.templates(fmt.Sprintf(origin, "repository"))
	w.write("chart/values.schema.json", `{"additionalProperties": false, "properties": {"sub": {}, "off": {}, "level": {}}}`)
	server := httptest.NewServer(http.FileServer(http.Dir(filepath.Join(w.dir, "served"))))
	defer server.Close()
	for _, name := range []string{"HELM_CONFIG_HOME", "HELM_CACHE_HOME"} {
		w.Setenv(name, filepath.Join(w.dir, "helm"))
	}
	w.types("export HELM_CONFIG_HOME=helm HELM_CACHE_HOME=helm; helm package chart -d served; helm repo index served; helm repo add repo " + server.URL)
	w.types("helm install monitoring ./chart --create-namespace --set level=debug")
	w.templates(fmt.Sprintf(origin, "directory"))
	w.types("mkdir -p elsewhere/repo; mv chart elsewhere/repo")
	before, err := os.Getwd()
	w.check(err)
	w.Chdir(filepath.Join(w.dir, "elsewhere"))
	defer w.Chdir(before)

	entry := "%s: {%s: repo/chart, version: 1.0.0, release: monitoring, values: mine.yaml, namespace: " + w.namespace + "%s}, "
	w.entries = fmt.Sprintf(entry, "mine", "helm", "") + fmt.Sprintf(entry, "second", "helm", "-b") + fmt.Sprintf(entry, "third"+w.namespace, "chart", "-c")
	w.write("mine.yaml", "")
	_, err = w.apply()
	_, command, _ := strings.Cut(exitcode.HintOf(err), "--take-over mine, with all its values in your files: ")
	w.types(command + " >mine.yaml; grep level mine.yaml")
	w.changes(true, "--take-over")
	for _, suffix := range []string{"", "-b", "-c"} {
		w.wantIn(w.get("-n", w.namespace+suffix, "configmap/monitoring", "-o", "jsonpath={.data.origin}"), "repository")
	}
	w.entries = ""
	w.changes(true, "--prune", "--yes")
}
