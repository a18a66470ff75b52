//go:build e2e

package e2e

import (
	"encoding/base64"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hactl/hactl/test/must"
)

// ownFiles is a configuration whose flags name files, one of them through another. KEY stands for a key,
// and DIR for their directory.
var ownFiles = map[string]string{
	"drop-in.yaml": "apiServer: {extraArgs: {encryption-provider-config: DIR/key.yaml, admission-control-config-file: DIR/admission.yaml}}",
	"key.yaml": `{apiVersion: apiserver.config.k8s.io/v1, kind: EncryptionConfiguration, resources: [
  {resources: [secrets], providers: [aescbc: {keys: [{name: "2026-01-01T00:00", secret: KEY}]}]},
  {resources: [configmaps], providers: [aesgcm: {keys: [{name: key1, secret: KEY}]}]},
  {resources: [serviceaccounts], providers: [secretbox: {keys: [{name: key1, secret: KEY}]}]}]}`,
	"admission.yaml": "{apiVersion: apiserver.config.k8s.io/v1, kind: AdmissionConfiguration, plugins: [{name: PodSecurity, path: DIR/pods.yaml}]}",
	"pods.yaml":      "{apiVersion: pod-security.admission.config.k8s.io/v1, kind: PodSecurityConfiguration}",
}

// inTheBackup is a Secret, a node, and a webhook for everything at the address %s.
const inTheBackup = `---
{apiVersion: v1, kind: Secret, metadata: {name: kept, namespace: default}, stringData: {word: before}}
---
{apiVersion: v1, kind: Node, metadata: {name: w1}, spec: {podCIDR: 10.244.7.0/24}}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata: {name: everything}
webhooks:
- {name: all.example.com, sideEffects: None, admissionReviewVersions: [v1], clientConfig: {url: "https://%s"},
   rules: [{apiGroups: ["*"], apiVersions: ["*"], resources: ["*"], operations: ["*"]}]}
`

// A real API server starts from a backup's files alone and reads its Secret, and a restore refuses what
// would not serve.
func TestTestRestore(t *testing.T) {
	t.Parallel() // one master: see the package comment
	c, files, work := newCluster(t, "127.0.61.0"), t.TempDir(), t.TempDir()
	write := func(dir, key string) {
		t.Helper()
		fill := strings.NewReplacer("DIR", files, "KEY", base64.StdEncoding.EncodeToString([]byte(strings.Repeat(key, 32))))
		err := os.MkdirAll(dir, 0o700)
		for name, text := range ownFiles {
			err = errors.Join(err, os.WriteFile(filepath.Join(dir, name), []byte("---\n"+fill.Replace(text)), 0o600))
		}
		must.Do(t, err)
	}
	write(files, "a")
	c.up(t, "--masters", "1", "--drop-in", filepath.Join(files, "drop-in.yaml"))
	webhook := c.first() + ":8443"
	k := kubectl{c.kubectl, c.Kubeconfig()}
	k.must(t, fmt.Sprintf(inTheBackup, webhook), "apply", "-f", "-")
	root, file, lacking, snapshot := c.root("m1"), filepath.Join(work, "whole.age"), filepath.Join(work, "lacking.age"), filepath.Join(work, "snapshot.db")
	c.must(t, "backup", "save", file, "--root", root)
	c.must(t, "etcd", "snapshot", "save", snapshot, "--root", root)
	must.Do(t, os.Remove(filepath.Join(files, "pods.yaml")))
	c.must(t, "backup", "save", lacking, "--root", root).says(t, "pods.yaml (named by "+files+"/admission.yaml) is not in the backup")
	c.must(t, "dev", "down")

	write(files, "a") // the machine's files do not make up for the backup's
	c.refuses(t, "pods.yaml, which "+files+"/admission.yaml names, is not in the backup", "backup", "verify", "--restore", lacking, "--root", root)
	must.Do(t, os.RemoveAll(files))
	ln := must.Get(net.Listen("tcp", webhook))(t)
	called := make(chan error)
	go func() { _, err := ln.Accept(); called <- err }()
	if r := c.must(t, "backup", "verify", "--restore", file, "--root", root); !strings.Contains(r.stdout, "served the data, and read all Secrets (1)") {
		t.Error(r)
	}
	if err := ln.Close(); err != nil || <-called == nil {
		t.Errorf("the test restore called the real cluster's webhook (%v)", err)
	}

	restore := []string{"restore", snapshot, "--yes", "--root", root}
	write(files, "b")
	c.refuses(t, "another key than the one of that name", restore...)
	write(files, "a")
	must.Do(t, os.WriteFile(filepath.Join(files, "pods.yaml"), []byte("kind: Nonsense"), 0o600))
	c.refuses(t, "kube-apiserver does not serve the restored data: it exits", restore...)
	write(files, "a")
	ranges := filepath.Join(root, "etc/hactl/cluster.yaml.d/ranges.yaml")
	must.Do(t, os.WriteFile(ranges, []byte("kubernetes: {clusterCIDR: 10.233.64.0/18, serviceCIDR: 10.233.0.0/18}"), 0o600))
	c.refuses(t, `"w1" has "10.244.7.0/24"`, restore...)
	c.refuses(t, `pods reach the API at "10.96.0.1"`, restore...)
	if moved, _ := filepath.Glob(filepath.Join(root, "var/lib/hactl/etcd.*restor*")); len(moved) > 0 {
		t.Errorf("refused restores left %v", moved)
	}
	c.must(t, append(restore, "--skip-test-restore")...)
}
