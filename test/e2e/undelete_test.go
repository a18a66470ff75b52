//go:build e2e

package e2e

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/base/exitcode"
)

// shopDefinition is a kind of custom resource that is only used in the namespace NS.
const shopDefinition = `---
{apiVersion: v1, kind: Namespace, metadata: {name: NS}}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: widgets.NS.example.com}
spec:
  group: NS.example.com
  scope: Namespaced
  names: {kind: Widget, plural: widgets}
  versions:
  - {name: v1, served: true, storage: true, subresources: {status: {}}, additionalPrinterColumns: [{name: Size, type: integer, jsonPath: .spec.size}],
     schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}}
`

// shop is the application in it.
const shop = `---
{apiVersion: NS.example.com/v1, kind: Widget, metadata: {name: w}, spec: {size: 9007199254740993}}
---
{apiVersion: v1, kind: ResourceQuota, metadata: {name: all}, spec: {hard: {secrets: "5", services: "5"}}}
---
{apiVersion: v1, kind: ServiceAccount, metadata: {name: default}, imagePullSecrets: [{name: registry}]}
---
{apiVersion: v1, kind: Secret, metadata: {name: db}, stringData: {password: opensesame}}
---
{apiVersion: v1, kind: ConfigMap, metadata: {name: settings}, data: {colour: red}}
---
{apiVersion: v1, kind: Service, metadata: {name: web}, spec: {type: NodePort, selector: {app: web}, ports: [{port: 80}]}}
---
apiVersion: v1
kind: PersistentVolume
metadata: {name: NS}
spec: {storageClassName: NS, capacity: {storage: 1Gi}, accessModes: [ReadWriteOnce], persistentVolumeReclaimPolicy: Retain, hostPath: {path: /srv/NS}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  selector: {matchLabels: {app: web}}
  template: {metadata: {labels: {app: web}}, spec: {containers: [{name: c, image: none}]}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db}
spec:
  selector: {matchLabels: {app: db}}
  persistentVolumeClaimRetentionPolicy: {whenDeleted: Delete}
  template: {metadata: {labels: {app: db}}, spec: {containers: [{name: c, image: none}]}}
  volumeClaimTemplates: [{metadata: {name: data}, spec: {storageClassName: NS, accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}]
---
{apiVersion: batch/v1, kind: Job, metadata: {name: import}, spec: {template: {spec: {restartPolicy: Never, containers: [{name: c, image: none}]}}}}
---
{apiVersion: batch/v1, kind: Job, metadata: {name: migrate}, spec: {completions: 0, template: {spec: {restartPolicy: Never, containers: [{name: c, image: none}]}}}}
`

// undelete deletes two equal namespaces with their CRDs, and brings each back from another source: the
// running etcd, and a full backup alone.
func (c *cluster) undelete(t *testing.T) {
	k, file := kubectl{c.kubectl, c.Kubeconfig()}, filepath.Join(t.TempDir(), "full.age")
	namespaces := []string{"recent", "full"}
	in := func(ns, want string, args ...string) string {
		t.Helper()
		return k.eventually(t, want, "", append([]string{"-n", ns}, args...)...)
	}
	apply := func(ns, manifest string) {
		t.Helper()
		k.eventually(t, "", strings.ReplaceAll(manifest, "NS", ns), "-n", ns, "apply", "--server-side", "-f", "-")
	}
	// contents returns what must be the same afterwards.
	contents := func(ns string) string {
		t.Helper()
		in(ns, "Bound "+ns+" db", "get", "pvc/data-db-0", "-o", "jsonpath={.status.phase} {.spec.volumeName} {.metadata.ownerReferences[0].name}")
		return in(ns, "", "get", "crd/widgets."+ns+".example.com", "widgets."+ns+".example.com/w", "quota/all", "sa/default", "secret/db", "deploy/web", "sts/db", "svc/web", "-o",
			`jsonpath={range .items[*]}{.kind} {.spec} {.data} {.imagePullSecrets} {.metadata.ownerReferences[*].name}{"\n"}{end}`)
	}
	before := map[string]string{}
	for _, ns := range namespaces {
		apply(ns, shopDefinition)
		apply(ns, shop)
		owner := in(ns, "", "get", "widgets."+ns+".example.com/w", "-o", "jsonpath={.metadata.uid}")
		in(ns, "", "patch", "secret/db", "-p", fmt.Sprintf(`{"metadata": {"ownerReferences": [{"apiVersion": "%s.example.com/v1", "kind": "Widget", "name": "w", "uid": %q}]}}`, ns, owner))
		in(ns, "", "wait", "--for=condition=Complete", "job/migrate")
		before[ns] = contents(ns)
	}
	c.must(t, "backup", "save", file)
	port := in("full", "", "get", "svc/web", "-o", "jsonpath={.spec.ports[0].nodePort}")
	address := in("full", "", "get", "svc/web", "-o", "jsonpath={.spec.clusterIP}")
	for _, ns := range namespaces {
		apply(ns, strings.Replace(shop, "colour: red", "colour: green", 1))
	}
	in("default", "", "delete", "--wait=false", "namespace", "recent", "full")
	in("default", "", "delete", "crd", "widgets.recent.example.com", "widgets.full.example.com")

	isBack := func(t *testing.T, ns, colour string, r result) {
		t.Helper()
		t.Log(r)
		if after := contents(ns); after != before[ns] {
			t.Errorf("before\n%s\nafter\n%s", before[ns], after)
		}
		in(ns, colour, "get", "cm/settings", "-o", "jsonpath={.data.colour}")
		in(ns, "import true ", "get", "jobs", "-o", "jsonpath={range .items[*]}{.metadata.name} {.spec.suspend} {end}")
		in(ns, "db web ", "get", "pods", "-o", "jsonpath={range .items[*]}{.metadata.labels.app} {end}")
		in(ns, in(ns, "", "get", "widgets."+ns+".example.com/w", "-o", "jsonpath={.metadata.uid}"), "get", "secret/db", "-o", "jsonpath={.metadata.ownerReferences[*].uid}")
		in(ns, "", "get", "cm/kube-root-ca.crt")
		if out, err := k.run(t.Context(), "{apiVersion: v1, kind: ConfigMap, metadata: {name: settings}, data: {colour: blue}}", "-n", ns, "apply", "--server-side", "-f", "-"); err != nil {
			t.Errorf("the old field manager cannot change its field: %s", out)
		}
	}
	t.Run("from the running etcd", func(t *testing.T) {
		if r := c.run(t.Context(), "undelete", "namespace/recent"); r.code != exitcode.Refused || !strings.Contains(r.stdout, "it gets its volume recent back") {
			t.Fatalf("want a plan, and a refusal without --yes: %v", r)
		}
		c.must(t, "undelete", "namespace/recent", "--dry-run")
		if out, err := k.run(t.Context(), "", "get", "namespace/recent"); err == nil {
			t.Fatalf("it was not confirmed, but: %s", out)
		}
		isBack(t, "recent", "green", c.must(t, "undelete", "namespace/recent", "--yes"))
		var again struct {
			Changed bool
			Steps   []any
		}
		if r := c.must(t, "undelete", "namespace/recent", "--yes", "-o", "json"); json.Unmarshal([]byte(r.stdout), &again) != nil || again.Changed || len(again.Steps) < 10 {
			t.Errorf("a second run: %v", r)
		}
		in("recent", "", "run", "bare", "--image=none")
		in("recent", "", "delete", "deployment/web", "pod/bare", "--cascade=foreground")
		for _, object := range []string{"deployment/web", "pod/bare", "job/migrate"} {
			c.must(t, "undelete", "-n", "recent", object, "--yes")
			in("recent", "", "get", object)
		}
	})
	t.Run("from a full backup alone", func(t *testing.T) {
		in("default", "", "wait", "--for=delete", "namespace/full")
		apply("default", fmt.Sprintf("{apiVersion: v1, kind: Service, metadata: {name: rival}, spec: {type: NodePort, clusterIP: %s, ports: [{port: 80, nodePort: %s}]}}", address, port))
		r := c.must(t, "undelete", "namespace/full", "--yes", "--from", file)
		if !strings.Contains(r.stderr, "cluster IP "+address+" is taken") || !strings.Contains(r.stderr, "node port "+port+" is taken") || !strings.Contains(r.stderr, "no backup has the deletion itself") {
			t.Errorf("it does not say what differs: %v", r)
		}
		now := strings.Fields(in("full", "", "get", "svc/web", "-o", "jsonpath={.spec.clusterIP} {.spec.ports[0].nodePort}"))
		before["full"] = strings.NewReplacer(address, now[0], port, now[1]).Replace(before["full"])
		isBack(t, "full", "red", r)
		in("default", "", "delete", "svc/rival")
	})
}
