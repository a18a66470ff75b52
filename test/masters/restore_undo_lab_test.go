//go:build lab

package masters

import (
	"strings"
	"sync"
	"testing"
)

// A restore that was a mistake is undone as docs/disaster.md says, each step on all masters before the
// next one. What was written after the backup is there again, although the keys were rotated in between.
func TestUndoARestore(t *testing.T) {
	m := up(t, 3)
	all := []string{"m1", "m2", "m3"}
	m.configure(t, all...)
	m.bootstrap(t, all)
	m.healthy(t, all...)
	m.save(t, "m1", "m2", "m3")
	m.must(t, "m1", "cert", "rotate-sa", "--at-once", "--yes")
	const signer = "/etc/kubernetes/pki/sa.pub"
	rotated := m.checked(t, "m1", "cat", signer)
	m.kubectlOn(t, "m1", "create", "secret", "generic", "later", "--from-literal=word=after")
	everywhere := func(do func(host string)) {
		t.Helper()
		var together sync.WaitGroup
		for _, n := range all {
			together.Go(func() { do(n) })
		}
		together.Wait()
		if t.Failed() {
			t.FailNow()
		}
	}
	everywhere(func(n string) {
		if o := m.restore(t, n); o.code != 0 || !strings.Contains(o.stderr, "hactl cert rotate-sa") {
			t.Error(o)
		}
	})
	m.healthy(t, all...)
	if got := m.kubectlOn(t, "m1", "get", "secret", "-o", "name"); strings.Contains(got, "later") {
		t.Fatalf("the restored cluster has what was written after the backup: %s", got)
	}

	everywhere(func(n string) {
		if o := m.run(t.Context(), n, "restore", "--undo", "--yes"); o.code != 0 {
			t.Error(o)
		}
	})
	m.bootstrap(t, all)
	m.healthy(t, all...)
	for _, n := range all {
		m.kubectlOn(t, n, "get", "secret", "later")
		if m.checked(t, n, "cat", signer) != rotated {
			t.Errorf("%s still has the backup's keys", n)
		}
	}
}

// checked runs a command and returns what it prints. It may be called by any goroutine.
func (m *masters) checked(t *testing.T, host string, command ...string) string {
	o := m.command(t.Context(), host, command...)
	if o.code != 0 {
		t.Error(o)
	}
	return o.stdout
}
