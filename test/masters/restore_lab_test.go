//go:build lab

package masters

import (
	"slices"
	"strings"
	"testing"

	"github.com/hactl/hactl/test/testwait"
)

const (
	savedAs  = "/root/prod.age"
	savedKey = "/root/recovery.key"
)

// All masters are lost: two come back empty, the third is another machine at another address, and they have only
// the backup's file and its key. The one that restores the data, and one that joins it, are killed on the way. The old third
// master returns and is kept out. In the end the first one restores without the others, which then
// return together, as a quorum of the old cluster.
func TestRestore(t *testing.T) {
	m := controlPlane.Copy(t)
	m.kubectlOn(t, "m1", "create", "secret", "generic", "kept", "--from-literal=word=before")
	backup, key := m.save(t, "m1")
	m.kubectlOn(t, "m1", "create", "configmap", "lost")

	// Only two files are left: the backup and its key.
	m.sleep(t, "m3")
	text := strings.ReplaceAll(m.configText(t, "m1", "m2", "m4"), "name: m4", "name: m3")
	for _, n := range []string{"m1", "m2", "m4"} {
		m.empty(t, n)
		m.write(t, n, savedAs, backup, 0o600)
		m.write(t, n, savedKey, key, 0o600)
		m.write(t, n, "/root/cluster.yaml", text, 0o644)
	}
	together([]string{"m1", "m2", "m4"}, func(_ int, n string) {
		if n != "m4" {
			m.killedAt(t, n, "intent:done", "restore", "--yes", "--identity", savedKey, "--config", "/root/cluster.yaml", savedAs)
		}
		m.restore(t, n, "--config", "/root/cluster.yaml").check(t)
	})
	m.isAsBefore(t, "m1", "m2", "m4")
	// Running it again changes nothing.
	m.kubectlOn(t, "m1", "create", "configmap", "later")
	if o := m.restore(t, "m4"); o.code != 0 || !strings.Contains(o.stderr, "Nothing was restored") || strings.Contains(o.stderr, "token rotate") {
		t.Error(o)
	}
	m.kubectlOn(t, "m1", "get", "configmap", "later")

	m.wake(t, "m3")
	m.keptOut(t, "m3")
	m.isAsBefore(t, "m1", "m2", "m4")
	if o := m.admin(t, "m3", "--request-timeout=2s", "get", "--raw", "/api/v1/namespaces/default/secrets/kept"); o.code == 0 {
		t.Error("the old master's balancer would lead its kubelet to the restored cluster")
	}
	m.powerOff(t, "m3")

	// One master restores alone, while the others are off, with their data.
	m.sleep(t, "m2", "m4")
	m.restore(t, "m1", "--again", "--without", "m2", "--without", "m3").check(t)
	m.wake(t, "m2", "m4")
	m.keptOut(t, "m2", "m4")
	together([]string{"m2", "m4"}, func(_ int, n string) { m.restore(t, n).check(t) })
	m.isAsBefore(t, "m1", "m2", "m4")
}

// sleep stops all units on the hosts but leaves them enabled, which comes close to switching the
// hosts off.
func (m *masters) sleep(t *testing.T, hosts ...string) {
	t.Helper()
	together(hosts, func(_ int, n string) {
		m.command(t.Context(), n, "systemctl", "stop", "hactl.target", "hactl-*", "podmaster@*", "kube-apiserver").check(t)
	})
}

// wake starts what a boot would start. (A real boot is not complete until etcd serves, which must
// not happen here.)
func (m *masters) wake(t *testing.T, hosts ...string) {
	t.Helper()
	for _, n := range hosts {
		m.shell(t, n, "systemctl start --no-block multi-user.target")
	}
}

// save makes a backup on a host and copies it, with its key, to others.
func (m *masters) save(t *testing.T, host string, to ...string) (backup, key string) {
	t.Helper()
	m.must(t, host, "backup", "save", savedAs)
	key = m.must(t, host, "backup", "key").stdout
	data := m.read(t, host, savedAs)
	for _, n := range append(to, host) {
		m.write(t, n, savedAs, string(data), 0o600)
		m.write(t, n, savedKey, key, 0o600)
	}
	return string(data), key
}

func (m *masters) restore(t *testing.T, host string, args ...string) outcome {
	o := m.run(t.Context(), host, append(append([]string{"restore", "--yes", "--identity", savedKey}, args...), savedAs)...)
	t.Log("measure:", o)
	return o
}

func (m *masters) kubectlOn(t *testing.T, host string, args ...string) string {
	t.Helper()
	return m.admin(t, host, args...).must(t).stdout
}

// isAsBefore checks that the hosts form a healthy cluster that has everything in the backup,
// Secrets too, and nothing that was written later.
func (m *masters) isAsBefore(t *testing.T, hosts ...string) {
	t.Helper()
	if t.Failed() {
		t.FailNow()
	}
	m.healthy(t, hosts...)
	for _, n := range hosts {
		if got := m.kubectlOn(t, n, "get", "secret", "kept", "-o", "jsonpath={.data.word}"); got != "YmVmb3Jl" { // "before"
			t.Errorf("%s: the Secret has %q", n, got)
		}
		if all := m.kubectlOn(t, n, "get", "configmap", "-o", "name"); slices.Contains(strings.Fields(all), "configmap/lost") {
			t.Errorf("%s has what was written after the backup: %s", n, all)
		}
	}
}

// keptOut waits until each member reports that the cluster went on without it.
func (m *masters) keptOut(t *testing.T, hosts ...string) {
	t.Helper()
	for _, n := range hosts {
		testwait.For(t, "the old member of "+n+" to stay out", patience, func() error {
			return m.says(t, n, "hactl-etcd", "the cluster was restored or recovered without this member")
		})
	}
}
