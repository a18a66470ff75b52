//go:build e2e

package e2e

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/test/acceptance"
	"github.com/hactl/hactl/test/informer"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/programs"
	"github.com/hactl/hactl/test/testwait"
)

// workload is a node that KWOK simulates, a Deployment on it, and a Secret.
const workload = `
apiVersion: v1
kind: Node
metadata: {name: restored}
---
apiVersion: v1
kind: Secret
metadata: {name: kept, namespace: default}
stringData: {word: before}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: web, namespace: default}
spec:
  replicas: 2
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec: {containers: [{name: web, image: web}]}
`

// TestBadDays deletes all files of a cluster with one master. From its backup and the key, three
// new masters take over, with other addresses behind the same front door. Then two of the three
// lose their data. KWOK and a controller, whose informers watch all the time, must not notice more
// than the outages.
func TestBadDays(t *testing.T) {
	old, c := newCluster(t, "127.0.27.0"), newCluster(t, "127.0.28.0")
	key, file := filepath.Join(t.TempDir(), "key"), filepath.Join(t.TempDir(), "prod.age")
	old.foundsStock(t)
	kwok, kubeconfig := folder(t, programs.KWOK), tempFile(t, "kubeconfig", string(must.Get(os.ReadFile(old.Kubeconfig()))(t)))
	k := kubectl{old.kubectl, kubeconfig}
	acceptance.StartKWOK(t, filepath.Join(kwok, "kwok"), filepath.Join(kwok, "kwok-stages"), kubeconfig)
	watches := informer.Start(t, exec.Command(filepath.Join(kwok, "informer"), kubeconfig))
	k.must(t, workload, "apply", "-f", "-")
	k.eventually(t, "2", "", "get", "deployment", "web", "-o", "jsonpath={.status.readyReplicas}")
	root := old.root("m1")
	old.applySecret(t, "m1", "backed-up", "of-an-add-on")
	old.must(t, "backup", "save", file, "--root", root, "--name", "m1")
	must.Do(t, os.WriteFile(key, []byte(old.must(t, "backup", "key", "--root", root).stdout), 0o600))
	k.must(t, "", "create", "configmap", "lost")
	revision := k.must(t, "", "get", "configmap", "lost", "-o", "jsonpath={.metadata.resourceVersion}")
	if known := k.isKnown(t, watches); !strings.Contains(known, "default/lost@") {
		t.Errorf("the informer knows %s", known)
	}
	old.must(t, "dev", "down", "--purge", "--yes")

	c.Endpoint = old.Endpoint
	if t.Run("restore", func(t *testing.T) { c.restore(t, k, file, key, revision) }) {
		if known := k.isKnown(t, watches); strings.Contains(known, "default/lost@") { // nobody has deleted it: it is missing in a new list
			t.Errorf("the informer still knows %s", known)
		}
		t.Run("recover", func(t *testing.T) { c.recover(t, k) })
		k.isKnown(t, watches)
	}
}

// restore creates the cluster from a backup that does not contain the ConfigMap with the given
// revision.
func (c *cluster) restore(t *testing.T, k kubectl, file, key, revision string) {
	began := time.Now()
	c.up(t, "--restore", file, "--identity", key)
	t.Logf("measure: three masters from a backup: %.1fs", time.Since(began).Seconds())
	k.prints(t, "YmVmb3Jl", "get", "secret", "kept", "-o", "jsonpath={.data.word}") // "before"
	if out, err := k.run(t.Context(), "", "get", "configmap", "lost"); err == nil || !strings.Contains(out, "NotFound") {
		t.Errorf("what was written after the backup: %v, %s", err, out)
	}
	k.must(t, "", "delete", "secret", "of-an-add-on", "--ignore-not-found") // the restored add-on repairs that
	c.watchIsExpired(t, revision)
	k.must(t, "", "scale", "deployment", "web", "--replicas", "3")
	k.eventually(t, "3", "", "get", "deployment", "web", "-o", "jsonpath={.status.readyReplicas}")
	k.eventually(t, "a2VwdA==", "", "get", "secret", "of-an-add-on", "-o", "jsonpath={.data.word}") // "kept"

	// Running the same command again changes nothing, and says so.
	c.must(t, "dev", "up", "--restore", file, "--identity", key).says(t, "is not restored again")
	k.prints(t, "3", "get", "deployment", "web", "-o", "jsonpath={.spec.replicas}")

	// Back to the same backup with the files of one master: the others join it, and keep their data.
	c.must(t, "dev", "down")
	c.must(t, "restore", file, "--identity", key, "--root", c.root("m1"), "--name", "m1", "--yes")
	began = time.Now()
	up := c.must(t, "dev", "up")
	t.Logf("measure: one master restored, two joined: %.1fs", time.Since(began).Seconds())
	k.prints(t, "2", "get", "deployment", "web", "-o", "jsonpath={.spec.replicas}")
	for _, m := range []string{"m2", "m3"} {
		kept, _ := filepath.Glob(filepath.Join(c.Dir, m, "var/lib/hactl/etcd.replaced-*"))
		if len(kept) != 1 || !strings.Contains(up.stderr, "the old data is kept in "+kept[0]) {
			t.Errorf("the old data of %s: %v; %v", m, kept, up)
		}
	}
}

// watchIsExpired checks that a watch from a revision before the restore is told to list again.
func (c *cluster) watchIsExpired(t *testing.T, revision string) {
	t.Helper()
	server, conf := c.client(t)
	client := &http.Client{Transport: &http.Transport{TLSClientConfig: conf, TLSNextProto: map[string]func(string, *tls.Conn) http.RoundTripper{}}, Timeout: time.Minute}
	defer client.CloseIdleConnections()
	resp := must.Get(client.Get(server + "/api/v1/configmaps?watch=1&timeoutSeconds=20&resourceVersion=" + revision))(t)
	defer resp.Body.Close()
	if body, err := io.ReadAll(resp.Body); err != nil || !strings.Contains(string(body), `"code":410`) {
		t.Errorf("a watch from revision %s: %s, %v, %.300s; want 410", revision, resp.Status, err, body)
	}
}

// kubectl is the program and its kubeconfig.
type kubectl struct{ program, kubeconfig string }

func (k kubectl) run(ctx context.Context, stdin string, args ...string) (string, error) {
	cmd := exec.CommandContext(ctx, k.program, append([]string{"--kubeconfig", k.kubeconfig}, args...)...)
	cmd.Stdin = strings.NewReader(stdin)
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// must runs kubectl once, and ends the test if it fails.
func (k kubectl) must(t *testing.T, stdin string, args ...string) string {
	t.Helper()
	out, err := k.run(t.Context(), stdin, args...)
	if err != nil {
		t.Fatalf("kubectl %s: %v\n%s", strings.Join(args, " "), err, out)
	}
	return out
}

// prints runs kubectl once, and ends the test unless it prints want.
func (k kubectl) prints(t *testing.T, want string, args ...string) {
	t.Helper()
	if out := k.must(t, "", args...); out != want {
		t.Fatalf("kubectl %s: %q, want %q", strings.Join(args, " "), out, want)
	}
}

// eventually runs kubectl until it succeeds and prints want; an empty want matches everything.
func (k kubectl) eventually(t *testing.T, want, stdin string, args ...string) (out string) {
	t.Helper()
	testwait.For(t, "kubectl "+strings.Join(args, " "), 3*time.Minute, func() (err error) {
		if out, err = k.run(t.Context(), stdin, args...); err != nil || want != "" && out != want {
			return fmt.Errorf("%q, %w", out, err)
		}
		return nil
	})
	return out
}

// isKnown waits until the informer has been told of exactly the ConfigMaps that there are, and returns
// their names and versions.
func (k kubectl) isKnown(t *testing.T, in *informer.Informer) (all string) {
	t.Helper()
	testwait.For(t, "the informer to know what the API has", 3*time.Minute, func() error {
		there, err := k.run(t.Context(), "", "get", "configmaps", "--all-namespaces", "-o",
			`jsonpath={range .items[*]}{.metadata.namespace}/{.metadata.name}@{.metadata.resourceVersion} {end}`)
		if err != nil {
			return fmt.Errorf("%s: %w", there, err)
		}
		if all = strings.Join(in.Told(t), " "); all == "" || all != strings.TrimSpace(there) {
			return fmt.Errorf("it knows %s\nthere are %s", all, there)
		}
		return nil
	})
	return all
}
