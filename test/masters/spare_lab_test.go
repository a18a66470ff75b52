//go:build lab

package masters

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/test/testwait"
	"github.com/hactl/hactl/test/whole"
)

// A master is lost for good. The spare takes its place by itself, once a backup was restored as a
// test, and nothing that was written is lost. The lost master comes back as the next spare, and refuses
// the place of a master that is available, or has not been lost for long enough.
func TestASpareReplacesALostMaster(t *testing.T) {
	m := m4StandsReady(t)
	m.powerOff(t, "m4")
	m.powerOn(t, "m4")
	m.standsReady(t, "m4")
	m.oneOfEach(t)

	w := m.writer(t, "m3", "m1")
	w.progress(t, "before the loss")
	m.saved(t, "m1")
	m.powerOff(t, "m2")
	m.awaitReason(t, "m1", "the spare to tell of the loss", "on m4: hactl join --in-place-of m2",
		func(r status.Reason) bool { return r.Object == "m4" })
	// replaceAfter must pass, and a backup that is not on m2 must be tested.
	testwait.For(t, "the spare to take the place", 4*patience, func() error {
		if v := m.voters(t, "m1"); !slices.Equal(v, []string{"m1", "m3", "m4"}) {
			return fmt.Errorf("voters %v, reasons %+v", v, m.report(t, "m1").Reasons)
		}
		return nil
	})
	m.wellAgain(t, "m1")
	m.nodeReady(t, "m4", time.Now())
	m.frontDoors(t, "m1", "m3", "m4")
	w.progress(t, "with the spare in the place of the lost master")
	o := m.must(t, "m4", "events", "--unit", "hactl-etcd")
	t.Logf("%v", o)

	// The lost master comes back, is told which command to run, and is the next spare.
	m.powerOn(t, "m2")
	m.awaitReason(t, "m2", "m2 to say that it is no member", "hactl reset, then hactl join",
		func(r status.Reason) bool { return r.Code == status.CodeMasterOutside && r.Object == "m2" })
	m.must(t, "m2", "reset", "--yes")
	m.must(t, "m2", append([]string{"join"}, oneDisk...)...)
	m.standsReady(t, "m2")
	m.oneOfEach(t)

	m.refused(t, "m2", 3, "it is not lost", "join", "--in-place-of", "m1")
	m.powerOff(t, "m1")
	m.refused(t, "m2", 3, "without --lost-for, only its etcd member must be unreachable", "join", "--in-place-of", "m1", "--lost-for", "30m")
	w.lost(t)
}

// oneDisk are the flags that bootstrap needs where all hosts share one disk; a spare remembers
// them.
var oneDisk = []string{"--ignore-preflight", "DiskFsync"}

// m4StandsReady brings up three masters, and a fourth host as their spare.
func m4StandsReady(t *testing.T) *masters {
	t.Helper()
	m := upNodes(t, whole.Options{Masters: 4})
	text := strings.Replace(m.configText(t, "m1", "m2", "m3", "m4"), "name: m4,", "name: m4, spare: true,", 1) +
		"etcd: {replaceAfter: 5m}\naddons: {dns: {enabled: false}, metrics: {enabled: false}}\n"
	for _, h := range m.Hosts() {
		m.write(t, h.Name(), "/etc/hactl/cluster.yaml", text, 0o644)
	}
	m.bootstrap(t, []string{"m1", "m2", "m3", "m4"}, oneDisk...)
	m.standsReady(t, "m4")
	return m
}

// standsReady waits until the cluster is healthy and the host is its spare, which runs only an
// agent.
func (m *masters) standsReady(t *testing.T, host string) {
	t.Helper()
	testwait.For(t, host+" to stand ready", patience, func() error {
		r := m.report(t, host)
		for _, x := range r.Masters {
			if x.Name == host && (x.OwnEtcd == nil || x.OwnEtcd.Spare == nil || x.OwnEtcd.Spare.Why != "") {
				return fmt.Errorf("%+v", x.OwnEtcd)
			}
		}
		if r.Verdict != status.Healthy {
			return fmt.Errorf("%s: %+v", r.Verdict, r.Reasons)
		}
		return nil
	})
	o := m.command(t.Context(), host, "systemctl", "is-active", "hactl-agent", "hactl-etcd", "kube-apiserver", "hactl-lb", "hactl-lb.socket", "podmaster@kube-scheduler")
	if o.stdout != "active\ninactive\ninactive\ninactive\ninactive\ninactive\n" {
		t.Errorf("on a spare: %v", o)
	}
}

// wellAgain waits until status reports nothing worse than a warning.
func (m *masters) wellAgain(t *testing.T, host string) {
	t.Helper()
	testwait.For(t, "a healthy cluster", patience, func() error {
		if r := m.report(t, host); r.Verdict != status.Healthy {
			return errors.New(fmt.Sprint(r.Verdict, r.Reasons))
		}
		return nil
	})
}
