//go:build lab

package masters

import (
	"fmt"
	"testing"

	"github.com/hactl/hactl/internal/ops/steps"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/test/must"
)

// entries returns all entries of a command's journal, as HACTL_TEST_KILL_AT names them.
func entries(names []string) (all []string) {
	for _, s := range names {
		all = append(all, s+":"+steps.Begun, s+":"+steps.Done)
	}
	return all
}

// killAt runs hactl on a host so that it kills itself at an entry of its journal.
func (m *masters) killAt(t *testing.T, host, at string, args ...string) {
	t.Helper()
	if !m.killedAt(t, host, at, args...) {
		t.FailNow()
	}
}

// killedAt is like killAt, for goroutines: it reports whether hactl was killed there.
func (m *masters) killedAt(t *testing.T, host, at string, args ...string) bool {
	t.Helper()
	o := m.command(t.Context(), host, append([]string{"env", "HACTL_TEST_KILL_AT=" + at, hactl}, args...)...)
	if o.code != -1 && o.code != 137 {
		t.Errorf("it was to be killed at %s: %v", at, o)
		return false
	}
	return true
}

// giveAll makes one master etcd's leader and the holder of each singleton.
func (m *masters) giveAll(t *testing.T, host string) {
	t.Helper()
	if m.report(t, host).Etcd.Leader != host {
		m.must(t, host, "etcd", "move-leader", host)
	}
	for _, s := range m.report(t, host).Singletons {
		if s.Holder != host {
			m.must(t, host, "singleton", "move", s.Name, "--to", host)
		}
	}
}

// report returns what `hactl status` reports on a host.
func (m *masters) report(t *testing.T, host string) status.Report {
	t.Helper()
	var r status.Report
	must.Do(t, m.run(t.Context(), host, "status", "-o", "json").decode(&r))
	return r
}

// says returns an error unless a unit's journal contains the words.
func (m *masters) says(t *testing.T, host, unit, words string) error {
	t.Helper()
	return m.command(t.Context(), host, "journalctl", "--no-pager", "-o", "cat", "-n", "200", "-u", unit).shows(words)
}

// wiped checks that nothing of hactl is left on a host, except for files of its user, and the kubelet's empty
// directory for static pods.
func (m *masters) wiped(t *testing.T, host string) {
	t.Helper()
	o := m.command(t.Context(), host, "sh", "-c", `find /var/lib/hactl /run/hactl /var/lib/kubelet /etc/kubernetes -mindepth 1 ! -path /etc/kubernetes/manifests 2>/dev/null; ls /etc/systemd/system | grep -E '^(hactl|kube-|podmaster)'; true`)
	if o.code != 0 || o.stdout != "" {
		t.Errorf("%s: left: %v", host, o)
	}
	m.idle(t, host)
}

// wants returns the error for a command that did not print what it should.
func wants(words string, o outcome) error { return fmt.Errorf("no %q in %v", words, o) }
