//go:build lab

package masters

import (
	"errors"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/ops/recovery"
	"github.com/hactl/hactl/test/testwait"
)

// Two of three masters are gone. `hactl recover` is killed again and again, and continues each
// time. The two come back later with their old data, and join the cluster that went on without
// them.
func TestRecoverAfterLosingMostMasters(t *testing.T) {
	all := []string{"m1", "m2", "m3"}
	m := shared(t)
	w := m.writer(t, "m3")
	w.progress(t, "before")
	w.stop()
	<-w.done
	m.healthy(t, all...) // every member has the data
	m.powerOff(t, "m1")
	m.powerOff(t, "m2")

	testwait.For(t, "m3 to miss its leader", patience, func() error {
		o := m.run(t.Context(), "m3", "recover", "--dry-run")
		if o.code != 3 || !strings.Contains(o.stderr, "may come back") {
			return errors.New(o.String())
		}
		return nil
	})
	m.refused(t, "m3", 3, "is not lost", "recover", "--yes", "--lost", "m1,m2,m3")
	for _, at := range entries(recovery.Steps()) {
		m.killAt(t, "m3", at, "recover", "--yes", "--lost", "m1,m2")
	}
	done := m.must(t, "m3", "recover", "--yes", "--lost", "m1,m2")
	t.Logf("measure: the last attempt took %.1fs; %v", done.took.Seconds(), done)
	m.frontDoors(t, "m3")

	kube := func(args ...string) outcome { return m.admin(t, "m3", args...) }
	testwait.For(t, "a write after the recovery", patience, func() error {
		if o := kube("create", "configmap", "after"); o.code != 0 && !strings.Contains(o.stderr, "AlreadyExists") {
			return errors.New(o.String())
		}
		return nil
	})
	m.powerOn(t, "m1", "m2")
	m.healthy(t, all...)
	w.lost(t)
	if o := kube("get", "configmap", "after"); o.code != 0 {
		t.Errorf("written after the recovery, and lost: %v", o)
	}
	if v := m.voters(t, "m1"); strings.Join(v, ",") != strings.Join(all, ",") {
		t.Errorf("voters: %v", v)
	}
	if o := m.command(t.Context(), "m1", "sh", "-c", "ls -d /var/lib/hactl/etcd.replaced-*"); o.code != 0 {
		t.Errorf("its old data are not kept: %v", o)
	}
}

// Two of three masters lose their disks. Until they have joined again, the third is etcd's only voter,
// and can be looked after like a single master.
func TestTheSurvivorWorksAlone(t *testing.T) {
	all := []string{"m1", "m2", "m3"}
	m := up(t, 3)
	m.configure(t, all...)
	m.bootstrap(t, all)
	m.healthy(t, all...)
	m.wipe(t, "m1")
	m.wipe(t, "m2")
	m.must(t, "m3", "recover", "--yes", "--lost", "m1,m2")
	m.frontDoors(t, "m3")

	m.must(t, "m3", "etcd", "defrag")
	before := m.mainPID(t, "m3", "kube-apiserver")
	for _, n := range all {
		m.write(t, n, "/etc/hactl/cluster.yaml", m.configText(t, all...)+"apiServer: {extraArgs: {v: \"1\"}}\n", 0o644)
	}
	m.must(t, "m3", "bootstrap", "--timeout", "2m")
	if m.mainPID(t, "m3", "kube-apiserver") == before {
		t.Error("the API server was not restarted with its new flag")
	}

	m.must(t, "m1", "join", "--timeout", "5m")
	m.must(t, "m2", "join", "--timeout", "5m")
	m.healthy(t, all...)
	m.addonsReady(t)
}
