//go:build lab

package masters

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/ops/retire"
	"github.com/hactl/hactl/internal/ops/steps"
	"github.com/hactl/hactl/internal/ops/worker"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/test/testwait"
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

// A master leaves, and is killed before and after each step; after one of them its units start
// again. Then it is erased, killed at each entry of its journal, and joins again. The others do not notice.
func TestKilledWhileLeaving(t *testing.T) {
	m := shared(t)
	all, others := []string{"m1", "m2", "m3"}, []string{"m1", "m2"}
	// The master that leaves has every role that there is to hand over.
	m.giveAll(t, "m3")
	w := m.writer(t, others...)

	// Each run takes the node's steps first. Two of the master's have the same names, so a kill never gets
	// there; the end of the step before and the beginning of the next one stand for them.
	ofNode := []string{worker.StepStop, worker.StepRemove, worker.StepMachine, worker.StepBalancer}
	ofMaster := slices.DeleteFunc(retire.LeaveSteps(), func(step string) bool { return slices.Contains(ofNode, step) })
	kills, began := entries(slices.Concat(ofNode, ofMaster)), time.Now()
	for _, at := range kills {
		m.killAt(t, "m3", at, "leave")
		w.progress(t, "after leave was killed at "+at)
		if at == retire.StepStopEtcd+":"+steps.Begun {
			// Its units are still enabled: when they start again, they must find out that it is no
			// member any more. (A boot would do the same, but would never complete.)
			m.shell(t, "m3", "systemctl stop hactl-etcd; systemctl start --no-block hactl.target hactl-etcd hactl-agent kube-apiserver podmaster@kube-scheduler podmaster@kube-controller-manager")
			testwait.For(t, "the removed member to say why it stays out", patience, func() error {
				return m.says(t, "m3", "hactl-etcd", "removed")
			})
			m.refused(t, "m3", 3, "hactl leave finishes it", "bootstrap")
		}
		m.oneOfEach(t)
	}
	m.must(t, "m3", "leave")
	t.Logf("measure: leave, killed %d times: %.1fs", len(kills), time.Since(began).Seconds())
	if v := m.voters(t, "m1"); !slices.Equal(v, others) {
		t.Errorf("voters %v, want %v", v, others)
	}
	if o := m.admin(t, "m1", "get", "node", "m3"); !strings.Contains(o.stderr, "NotFound") {
		t.Errorf("its node is still there: %v", o)
	}
	m.idle(t, "m3")
	m.configureOn(t, others, others...)
	m.healthy(t, others...)

	for _, at := range entries(retire.ResetSteps()) {
		m.killAt(t, "m3", at, "reset", "--yes")
		m.refused(t, "m3", 3, "hactl reset finishes it", "join", "--timeout", "5s")
	}
	m.must(t, "m3", "reset", "--yes")
	m.wiped(t, "m3")
	m.healthy(t, others...)

	m.configure(t, all...)
	m.bootstrapJoin(t, "m3")
	m.stand(t, all)
	w.lost(t)
	m.addonsReady(t)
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
	o := m.run(t.Context(), host, "status", "-o", "json")
	var r status.Report
	if err := json.Unmarshal([]byte(o.stdout), &r); err != nil {
		t.Fatalf("%v: %v", err, o)
	}
	return r
}

// says returns an error unless a unit's journal contains the words.
func (m *masters) says(t *testing.T, host, unit, words string) error {
	t.Helper()
	o := m.command(t.Context(), host, "journalctl", "--no-pager", "-o", "cat", "-n", "200", "-u", unit)
	if !strings.Contains(o.stdout, words) {
		return wants(words, o)
	}
	return nil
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
