//go:build lab && matrix

package masters

import (
	"encoding/json"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/ops/upgrade"
	"github.com/hactl/hactl/test/hosts"
	"github.com/hactl/hactl/test/images"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/programs"
	"github.com/hactl/hactl/test/testwait"
	"github.com/hactl/hactl/test/whole"
)

// Two commands upgrade three masters to the next minor release while clients read, write and watch,
// and none of their requests fails. Another one takes the first step to the next release,
// although its work is killed again and again, and although one master loses its power. A third one takes
// them back. A pod notices nothing.
func TestKubernetesIsUpgradedByOneCommand(t *testing.T) {
	m, before, between := upgradable(t)
	undisturbed := m.bystander(t)
	users := m.clients(t, "m2", 100*time.Millisecond)
	m.upgrade(t, between, "/opt/hactl/between")()
	m.emulates(t, before)
	t.Log(m.must(t, "m1", "upgrade", "status"))
	m.healthy(t, three...)
	m.must(t, "m3", "upgrade", "finalize", "--yes", "--canary", "0s", "--ignore", "Backup")
	users.unharmed(t, "from "+before+" to "+between)
	m.runs(t, between, three...)
	m.emulates(t, "")
	m.refused(t, "m1", 4, "should not be rolled back", "upgrade", "rollback", "--yes")
	m.healthy(t, three...)
	m.addonsReady(t)

	young := m.apiServerIn(t, "/opt/hactl/kube")
	w := m.writer(t, three...)
	end := m.upgrade(t, young, "/opt/hactl/kube")
	m.cutUpgrade(t)
	end()
	m.runs(t, young, three...)
	m.emulates(t, between)
	m.healthy(t, three...)
	w.progress(t, "after the upgrade to "+young)

	m.rollBack(t, young)
	m.runs(t, between, three...)
	m.emulates(t, "")
	m.healthy(t, three...)
	w.progress(t, "after the way back")
	w.lost(t)
	undisturbed()
}

// upgradable starts the default cluster with the oldest minor release of Kubernetes, and with its kubelets.
// It returns that version, and the one in /opt/hactl/between.
func upgradable(t *testing.T) (m *masters, before, between string) {
	t.Helper()
	old, before, err := programs.Find(t.Context(), programs.Before)
	must.Do(t, err)
	next, between, err := programs.Find(t.Context(), programs.Between)
	must.Do(t, err)
	const proxy = "registry.k8s.io/kube-proxy:"
	later := must.Get(images.Upstream(proxy + between))(t) // no test finalizes the next step, after which kube-proxy would follow
	m = upNodes(t, whole.Options{
		Kubelet: programs.Before, Images: later, Config: "kubernetes: {version: " + before + "}\n",
		Lab: hosts.Config{Binds: []hosts.Bind{{Source: old, Target: "/opt/hactl/before"}, {Source: next, Target: "/opt/hactl/between"}}},
	})
	m.createAt(t, before, "/opt/hactl/before")
	m.addonsReady(t)
	return m, before, between
}

// bystander starts a pod on m1. The returned func checks that the pod still has its first process, that it finds
// a Service, and that kubectl logs and exec reach it.
func (m *masters) bystander(t *testing.T) (undisturbed func()) {
	t.Helper()
	const work = "sleep 86400"
	m.kubectlOn(t, "m1", "run", "bystander", "--image="+images.BusyboxName, `--overrides={"spec": {"nodeName": "m1"}}`, "--", "sh", "-c", "echo begun; exec "+work)
	process := func() string {
		t.Helper()
		testwait.For(t, "the pod to answer", patience, func() error {
			if o := m.admin(t, "m3", "logs", "bystander"); o.stdout != "begun\n" {
				return wants("begun", o)
			}
			if o := m.admin(t, "m3", "exec", "bystander", "--", "nslookup", "-type=a", "kubernetes.default.svc.cluster.local"); !strings.Contains(o.stdout, "10.96.0.1\n") {
				return wants("the API's address", o)
			}
			return nil
		})
		return m.shell(t, "m1", "pgrep -xf '"+work+"'").stdout
	}
	first := process()
	return func() {
		t.Helper()
		if now := process(); now != first {
			t.Errorf("the pod was started again: process %s, before %s", now, first)
		}
	}
}

// apiServerIn returns the version of the programs in a folder of m1.
func (m *masters) apiServerIn(t *testing.T, dir string) string {
	t.Helper()
	return strings.Fields(m.shell(t, "m1", dir+"/kube-apiserver --version").stdout)[1]
}

// rollBack undoes the upgrade to the version young, with which the API server of m3 does not work.
func (m *masters) rollBack(t *testing.T, young string) {
	t.Helper()
	m.shell(t, "m3", `p=$(readlink -f `+kubeDir+`/kube-apiserver) && mv $p $p.whole && printf '#!/bin/sh\ncase "$*" in *--version*) echo Kubernetes `+young+`;; *) exit 3;; esac\n' >$p && chmod 755 $p && systemctl kill -s KILL kube-apiserver`)
	skew, began := m.watchSkew(t, young, three), time.Now()
	t.Log(m.must(t, "m2", "upgrade", "rollback", "--yes"))
	t.Logf("measure: back: %.0f s", time.Since(began).Seconds())
	for _, fault := range skew() {
		t.Error(fault)
	}
}

// emulates checks that status and all running components agree on the emulated version; empty: none.
func (m *masters) emulates(t *testing.T, version string) {
	t.Helper()
	want := ""
	if version != "" {
		want = fmt.Sprintf("--emulated-version=1.%d", upgrade.Minor(version))
	}
	for _, n := range three {
		var report struct {
			EmulatedVersion string
			AwaitsFinalize  bool
		}
		o := m.run(t.Context(), n, "upgrade", "status", "-o", "json")
		if err := json.Unmarshal([]byte(o.stdout), &report); err != nil || report.EmulatedVersion != version || report.AwaitsFinalize != (version != "") {
			t.Errorf("%s should emulate %q: %v: %v", n, version, err, o)
		}
		lines := m.shell(t, n, `for i in $(pidof kube-apiserver kube-scheduler kube-controller-manager); do tr '\0' ' ' </proc/$i/cmdline; echo; done`).stdout
		for line := range strings.Lines(lines) {
			testRestore := strings.Contains(line, "--etcd-servers=unix:")
			if strings.Contains(line, "--secure-port") && !testRestore && regexp.MustCompile(`--emulated-version=\S*`).FindString(line) != want {
				t.Errorf("%s should emulate %q: %s", n, version, line)
			}
		}
	}
}
