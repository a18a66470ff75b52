//go:build e2e

package e2e

import (
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/ops/past"
	"github.com/hactl/hactl/test/testwait"
)

// shopDefinition is the namespace NS, its quota, and a kind of custom resource that is only used there.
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
---
{apiVersion: v1, kind: ResourceQuota, metadata: {name: all}, spec: {hard: {secrets: "5", services: "5"}}}
`

// shop is the application in it.
const shop = `---
{apiVersion: NS.example.com/v1, kind: Widget, metadata: {name: w}, spec: {size: 9007199254740993}}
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

// awaitShopDefinition waits until the API server serves the new kind, and knows the quota's usage.
func (k kubectl) awaitShopDefinition(t *testing.T, ns string) {
	t.Helper()
	k.eventually(t, "", "", "-n", ns, "get", "widgets."+ns+".example.com")
	k.eventually(t, "0", "", "-n", ns, "get", "quota/all", "-o", "jsonpath={.status.used.secrets}")
	k.eventually(t, "", "", "-n", ns, "create", "secret", "generic", "probe", "--dry-run=server") // admission has a cache
}

// undelete deletes three equal namespaces with their CRDs, and brings each back from another source: the
// running etcd, a full backup alone, and the continuous backup.
func (c *cluster) undelete(t *testing.T) {
	k, file := kubectl{c.kubectl, c.Kubeconfig()}, filepath.Join(t.TempDir(), "full.age")
	namespaces := []string{"recent", "full", "chain"}
	in := func(ns, want string, args ...string) string {
		t.Helper()
		return k.eventually(t, want, "", append([]string{"-n", ns}, args...)...)
	}
	do := func(ns string, args ...string) string {
		t.Helper()
		return k.must(t, "", append([]string{"-n", ns}, args...)...)
	}
	apply := func(ns, manifest string) {
		t.Helper()
		k.must(t, strings.ReplaceAll(manifest, "NS", ns), "-n", ns, "apply", "--server-side", "-f", "-")
	}
	// contents returns what must be the same afterwards.
	contents := func(ns string) string {
		t.Helper()
		in(ns, "Bound "+ns+" db", "get", "pvc/data-db-0", "-o", "jsonpath={.status.phase} {.spec.volumeName} {.metadata.ownerReferences[0].name}")
		return in(ns, "", "get", "crd/widgets."+ns+".example.com", "widgets."+ns+".example.com/w", "quota/all", "sa/default", "secret/db", "deploy/web", "sts/db", "svc/web", "-o",
			`jsonpath={range .items[*]}{.kind} {.spec} {.data} {.imagePullSecrets} {.metadata.ownerReferences[*].name}{"\n"}{end}`)
	}
	// inChain waits until the continuous backup has such a change of a namespace, and returns its revision.
	inChain := func(t *testing.T, change, ns string, meanwhile func()) (revision int64) {
		t.Helper()
		testwait.For(t, "the continuous backup to have "+ns+" "+change, 3*time.Minute, func() error {
			meanwhile()
			r := c.run(t.Context(), "backup", "history", "namespace/"+ns, "-o", "json", "--from", "dir://"+filepath.Join(c.Dir, "m1/var/backups/hactl"))
			for line := range strings.Lines(r.stdout) {
				var e past.Event
				if json.Unmarshal([]byte(line), &e) == nil && e.Change == change && e.Precision == past.Exact {
					revision = e.Revision
					return nil
				}
			}
			return errors.New(r.String())
		})
		return revision
	}
	c.must(t, "backup", "save") // so that none is due
	inChain(t, "changed", "default", func() { do("default", "annotate", "--overwrite", "namespace/default", "probe="+rand.Text()) })
	before := map[string]string{}
	for _, ns := range namespaces {
		apply(ns, shopDefinition)
		k.awaitShopDefinition(t, ns)
		apply(ns, shop)
		owner := do(ns, "get", "widgets."+ns+".example.com/w", "-o", "jsonpath={.metadata.uid}")
		do(ns, "patch", "secret/db", "-p", fmt.Sprintf(`{"metadata": {"ownerReferences": [{"apiVersion": "%s.example.com/v1", "kind": "Widget", "name": "w", "uid": %q}]}}`, ns, owner))
		do(ns, "wait", "--timeout=3m", "--for=condition=Complete", "job/migrate")
		before[ns] = contents(ns)
	}
	c.must(t, "backup", "save", file)
	port := do("full", "get", "svc/web", "-o", "jsonpath={.spec.ports[0].nodePort}")
	address := do("full", "get", "svc/web", "-o", "jsonpath={.spec.clusterIP}")
	for _, ns := range namespaces {
		apply(ns, strings.Replace(shop, "colour: red", "colour: green", 1))
	}
	remove := func(ns string) {
		t.Helper()
		do("default", "delete", "--wait=false", "namespace", ns)
		do("default", "delete", "crd", "widgets."+ns+".example.com")
	}
	remove("recent")
	remove("full")

	isBack := func(t *testing.T, ns, colour string, r result) {
		t.Helper()
		t.Log(r)
		if after := contents(ns); after != before[ns] {
			t.Errorf("before\n%s\nafter\n%s", before[ns], after)
		}
		in(ns, colour, "get", "cm/settings", "-o", "jsonpath={.data.colour}")
		in(ns, "import true ", "get", "jobs", "-o", "jsonpath={range .items[*]}{.metadata.name} {.spec.suspend} {end}")
		in(ns, "db web ", "get", "pods", "-o", "jsonpath={range .items[*]}{.metadata.labels.app} {end}")
		in(ns, do(ns, "get", "widgets."+ns+".example.com/w", "-o", "jsonpath={.metadata.uid}"), "get", "secret/db", "-o", "jsonpath={.metadata.ownerReferences[*].uid}")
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
		do("recent", "run", "bare", "--image=none")
		do("recent", "delete", "deployment/web", "pod/bare", "--cascade=foreground")
		for _, object := range []string{"deployment/web", "pod/bare", "job/migrate"} {
			c.must(t, "undelete", "-n", "recent", object, "--yes")
			do("recent", "get", object)
		}
	})
	remove("chain") // after the last full backup
	t.Run("from a full backup alone", func(t *testing.T) {
		do("default", "wait", "--timeout=3m", "--for=delete", "namespace/full")
		apply("default", fmt.Sprintf("{apiVersion: v1, kind: Service, metadata: {name: rival}, spec: {type: NodePort, clusterIP: %s, ports: [{port: 80, nodePort: %s}]}}", address, port))
		r := c.must(t, "undelete", "namespace/full", "--yes", "--from", file)
		if !strings.Contains(r.stderr, "cluster IP "+address+" is taken") || !strings.Contains(r.stderr, "node port "+port+" is taken") || !strings.Contains(r.stderr, "no backup has the changes") {
			t.Errorf("it does not say what differs: %v", r)
		}
		now := strings.Fields(do("full", "get", "svc/web", "-o", "jsonpath={.spec.clusterIP} {.spec.ports[0].nodePort}"))
		before["full"] = strings.NewReplacer(address, now[0], port, now[1]).Replace(before["full"])
		isBack(t, "full", "red", r)
		do("default", "delete", "svc/rival")
	})
	t.Run("from the continuous backup", func(t *testing.T) {
		_, err := c.etcd(t).Compact(t.Context(), inChain(t, "deleted", "chain", func() {})) // etcd forgets the deletion
		if err != nil && !errors.Is(err, rpctypes.ErrCompacted) {
			t.Fatal(err)
		}
		if r := c.must(t, "undelete", "namespace/recent", "--dry-run"); !strings.Contains(r.stdout, ".tar.zst.age\n") || strings.Contains(r.stderr, "no backup has") {
			t.Errorf("the first run has not kept the deletion for later ones: %v", r)
		}
		history := c.must(t, "backup", "history", "-n", "chain", "--diff")
		if !strings.Contains(history.stdout, "-  colour: red\n+  colour: green\n") || !strings.Contains(history.stdout, "password: '***'") || strings.Contains(history.stdout, "b3BlbnNlc2FtZQ") {
			t.Errorf("want the change, and no Secret: %v", history)
		}
		r := c.must(t, "undelete", "namespace/chain", "--yes")
		if !strings.Contains(r.stdout, "from the continuous backup") || strings.Contains(r.stderr, "no backup has the changes") {
			t.Errorf("it has used another source: %v", r)
		}
		isBack(t, "chain", "green", r)
		_, revision, _ := strings.Cut(r.stdout, ", revision ")
		revision, _, _ = strings.Cut(revision, ",")
		if r := c.must(t, "backup", "get", "-n", "chain", "secret/db", "--at", revision, "--show-secrets", "-o", "yaml"); !strings.Contains(r.stdout, "password: b3BlbnNlc2FtZQ==") {
			t.Error(r)
		}
	})
}
