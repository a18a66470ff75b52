//go:build lab

package masters

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

// With default settings every master has the backup, so one command line restores it everywhere.
// A restore that was a mistake is undone as docs/disaster.md says, each step on all masters before the
// next one. What was written after the backup is there again, although the keys were rotated in between.
// Kubelets and informers that have followed the restored cluster follow the old one again, without a restart.
func TestUndoARestore(t *testing.T) {
	m := nodes.Share(t)
	name := m.saved(t, "m1")
	testwait.For(t, "the agents to copy the backup", 3*patience, func() error {
		for _, n := range three {
			if o := m.run(t.Context(), n, "backup", "ls"); !strings.Contains(o.stdout, name) {
				return errors.New(o.String())
			}
		}
		return nil
	})
	// hactl cert rotate-sa leaves the same files, but takes minutes.
	const signer = "/etc/kubernetes/pki/sa.pub"
	next := newTokenKeys(t)
	next["sa.pub"] += m.command(t.Context(), "m1", "cat", signer).check(t) // the pods keep their tokens
	rotated := next["sa.pub"]
	for _, n := range three {
		for file, text := range next {
			m.write(t, n, "/etc/kubernetes/pki/"+file, text, 0o600)
		}
	}
	m.kubectlOn(t, "m1", "create", "secret", "generic", "later", "--from-literal=word=after")
	everywhere := func(do func(host string)) {
		t.Helper()
		together(three, func(_ int, n string) { do(n) })
		if t.Failed() {
			t.FailNow()
		}
	}
	m.shell(t, "m2", "systemd-run --collect --unit hactl-upgrade sleep infinity") // as the agent starts an upgrade's part
	everywhere(func(n string) {
		if o := m.run(t.Context(), n, "restore", "--yes", "--skip-test-restore", name); o.code != 0 || !strings.Contains(o.stderr, "hactl cert rotate-sa") {
			t.Error(o)
		}
	})
	m.shell(t, "m2", "! systemctl is-active hactl-upgrade && ls -d /var/lib/hactl/etcd.before-restore-*")
	m.controlPlaneHealthy(t, three...)
	if got := m.kubectlOn(t, "m1", "get", "secret", "-o", "name"); strings.Contains(got, "later") {
		t.Fatalf("the restored cluster has what was written after the backup: %s", got)
	}
	seen := m.kubectlOn(t, "m1", "create", "configmap", "undone", "-o", "jsonpath={.metadata.resourceVersion}")
	m.nodesHearOfChanges(t)

	everywhere(func(n string) { m.run(t.Context(), n, "restore", "--undo", "--yes").check(t) })
	m.bootstrap(t, three)
	m.controlPlaneHealthy(t, three...)
	if got := m.kubectlOn(t, "m1", "get", "--raw", "/api/v1/configmaps?watch=1&timeoutSeconds=30&resourceVersion="+seen); !strings.Contains(got, `"code":410`) {
		t.Errorf("a watcher that has seen revision %s is not told to list again: %q", seen, got)
	}
	m.nodesHearOfChanges(t)
	for _, n := range three {
		if o := m.run(t.Context(), n, "restore", "--undo", "--yes"); !strings.Contains(o.stderr, "already been undone") {
			t.Fatal(o)
		}
		m.kubectlOn(t, n, "get", "secret", "later")
		if m.command(t.Context(), n, "cat", signer).check(t) != rotated {
			t.Errorf("%s still has the backup's keys", n)
		}
	}
}

// newTokenKeys returns a new pair of keys for service account tokens, by their file names.
func newTokenKeys(t *testing.T) map[string]string {
	t.Helper()
	dir := t.TempDir()
	store := must.Get(pki.New(pki.Config{Dir: dir, Cluster: "next"}))(t)
	must.Get(store.EnsureCAs())(t)
	read := func(name string) string { return string(must.Get(os.ReadFile(filepath.Join(dir, name)))(t)) }
	return map[string]string{"sa.key": read("sa.key"), "sa.pub": read("sa.pub")}
}
