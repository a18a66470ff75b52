//go:build e2e

package e2e

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/hactl/hactl/internal/kube/stored"
	"github.com/hactl/hactl/internal/ops/past"
	"github.com/hactl/hactl/test/must"
)

// operatorsObjects are what an operator has made for the Widget with the UID OWNER.
const operatorsObjects = `---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: w-1, ownerReferences: [{apiVersion: NS.example.com/v1, kind: Widget, name: w, uid: OWNER, controller: true}]}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
---
apiVersion: batch/v1
kind: Job
metadata: {name: load, ownerReferences: [{apiVersion: NS.example.com/v1, kind: Widget, name: w, uid: OWNER, controller: true}]}
spec: {template: {spec: {restartPolicy: Never, containers: [{name: c, image: none}]}}}
`

// undeleteApplications brings back what operators, StatefulSets and Helm need.
func (c *cluster) undeleteApplications(t *testing.T) {
	const ns, widget, definition = "apps", "widgets.apps.example.com/w", "crd/widgets.apps.example.com"
	k := kubectl{c.kubectl, c.Kubeconfig()}
	in := func(t *testing.T, want string, args ...string) string {
		t.Helper()
		return k.eventually(t, want, "", append([]string{"-n", ns}, args...)...)
	}
	do := func(t *testing.T, args ...string) string {
		t.Helper()
		return k.must(t, "", append([]string{"-n", ns}, args...)...)
	}
	apply := func(t *testing.T, manifest string) {
		t.Helper()
		k.must(t, strings.ReplaceAll(manifest, "NS", ns), "-n", ns, "apply", "--server-side", "-f", "-")
	}
	bound := func(t *testing.T) {
		t.Helper()
		in(t, "Bound apps", "get", "pvc/data-db-0", "-o", "jsonpath={.status.phase} {.spec.volumeName}{.metadata.ownerReferences}")
	}
	// beforeLast returns the revision before the last change of this kind to an object.
	beforeLast := func(t *testing.T, change, object string) (revision string) {
		for line := range strings.Lines(c.must(t, "backup", "history", "-n", ns, object, "-o", "json").stdout) {
			var e past.Event
			if json.Unmarshal([]byte(line), &e) == nil && e.Change == change {
				revision = strconv.FormatInt(e.Revision-1, 10)
			}
		}
		return revision
	}
	apply(t, strings.Replace(shopDefinition, "plural: widgets", "plural: widgets, shortNames: [wd]", 1))
	k.awaitShopDefinition(t, ns)
	apply(t, strings.Replace(shop, "whenDeleted", "whenScaled", 1))
	apply(t, strings.ReplaceAll(operatorsObjects, "OWNER", do(t, "get", widget, "-o", "jsonpath={.metadata.uid}")))
	do(t, "patch", widget, "--subresource=status", "--type=merge", "-p", `{"status": {"loaded": true}}`)
	pod := in(t, "", "get", "pods", "-l", "job-name=load", "-o", "jsonpath={.items[0].metadata.name}")
	do(t, "patch", "pod", pod, "--subresource=status", "-p", `{"status": {"phase": "Succeeded"}}`)
	do(t, "wait", "--timeout=3m", "--for=condition=Complete", "job/load")
	bound(t)

	t.Run("a custom resource", func(t *testing.T) {
		state := func() string {
			return do(t, "get", definition, "--show-managed-fields", "-o", `jsonpath={.spec} {.metadata.annotations} {.metadata.managedFields[?(@.manager!="kube-apiserver")]}`) +
				do(t, "get", widget, "job/load", "-o", "jsonpath={.items[*].status.loaded} {.items[*].status.conditions} {.items[*].status.completionTime}")
		}
		before := state()
		do(t, "delete", widget, "job/load", "pvc/w-1", "--ignore-not-found") // the garbage collector may not know the type yet
		t.Log(c.must(t, "undelete", "-n", ns, "wd/w", "--yes"))
		if after := state(); after != before {
			t.Errorf("before\n%s\nafter\n%s", before, after)
		}
		// No operator can have seen an earlier state than that of the revision which has created the resource.
		const key = "/registry/apps.example.com/widgets/apps/w"
		etcd := c.etcd(t)
		now, err := etcd.Get(t.Context(), key)
		if err != nil || len(now.Kvs) != 1 {
			t.Fatal(now, err)
		}
		for key, want := range map[string]string{key: "loaded:true", "/registry/jobs/apps/load": "type:Complete"} {
			first, err := etcd.Get(t.Context(), key, clientv3.WithRev(now.Kvs[0].CreateRevision))
			if err != nil || len(first.Kvs) != 1 {
				t.Fatal(key, first, err)
			}
			if o, _, err := stored.Decode(first.Kvs[0].Value); err != nil || !strings.Contains(fmt.Sprint(o.Object["status"]), want) {
				t.Errorf("an operator could see %v (%v)", o, err)
			}
		}
		uid := do(t, "get", widget, "-o", "jsonpath={.metadata.uid}")
		in(t, uid+" "+uid, "get", "pvc/w-1", "job/load", "-o", "jsonpath={.items[*].metadata.ownerReferences[*].uid}")
		in(t, "[]", "get", "pods", "-l", "job-name=load", "-o", "jsonpath={.items}")
		apply(t, "---\n{apiVersion: NS.example.com/v1, kind: Widget, metadata: {name: w}, spec: {size: 2}}")
	})
	t.Run("a StatefulSet", func(t *testing.T) {
		do(t, "delete", "sts/db", "pvc/data-db-0", "--cascade=foreground")
		c.must(t, "undelete", "-n", ns, "statefulsets.v1.apps/db", "--yes")
		bound(t)
	})
	t.Run("a scale-down", func(t *testing.T) {
		in(t, "", "get", "pod/db-0")
		do(t, "scale", "sts/db", "--replicas=0")
		in(t, "Released", "get", "pv/apps", "-o", "jsonpath={.status.phase}")
		c.must(t, "undelete", "namespace/apps", "--yes", "--at", beforeLast(t, "deleting", "pod/db-0"))
		bound(t)
	})
	t.Run("the writes of helm uninstall", func(t *testing.T) {
		for _, status := range []string{"deployed", "uninstalling"} {
			apply(t, "---\n{apiVersion: v1, kind: Secret, type: helm.sh/release.v1, metadata: {name: release, labels: {owner: helm, status: "+status+"}}}")
		}
		do(t, "delete", "cm/settings", "secret/release")
		c.must(t, "undelete", "namespace/apps", "--yes", "--at", beforeLast(t, "deleted", "cm/settings"))
		in(t, "red deployed", "get", "cm/settings", "secret/release", "-o", "jsonpath={.items[0].data.colour} {.items[1].metadata.labels.status}")
	})
	t.Run("a kind that is stored as beta", func(t *testing.T) {
		ca := must.Get(base64.StdEncoding.DecodeString(do(t, "config", "view", "--flatten", "-o", "jsonpath={.clusters[0].cluster.certificate-authority-data}")))(t)
		k.must(t, fmt.Sprintf("---\n{apiVersion: certificates.k8s.io/v1, kind: ClusterTrustBundle, metadata: {name: ca}, spec: {trustBundle: %q}}", ca), "apply", "--server-side", "-f", "-")
		do(t, "delete", "clustertrustbundle/ca")
		c.must(t, "undelete", "clustertrustbundle/ca", "--yes")
		do(t, "get", "clustertrustbundle/ca")
	})
	t.Run("kubectl's short names", func(t *testing.T) {
		checked := 0
		for line := range strings.Lines(do(t, "api-resources", "--no-headers")) {
			f := strings.Fields(line) // name, short names, version, namespaced, kind
			if len(f) != 5 || strings.Contains(f[2], ".") && !strings.Contains(f[2], ".k8s.io/") {
				continue
			}
			for short := range strings.SplitSeq(f[1], ",") {
				checked++
				if !(stored.Selector{Type: short}).Matches(stored.Key{Resource: f[0]}) {
					t.Errorf("%s does not mean %s", short, f[0])
				}
			}
		}
		if checked < 25 {
			t.Errorf("only %d names were checked", checked)
		}
	})
}
