//go:build lab

package masters

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/ops/upgrade"
	"github.com/hactl/hactl/test/hosts"
	"github.com/hactl/hactl/test/images"
	"github.com/hactl/hactl/test/programs"
	"github.com/hactl/hactl/test/testwait"
	"github.com/hactl/hactl/test/whole"
)

const kubeDir = "/srv/kube" // kubernetes.binDir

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

// A program that accepts its flags but does not start changes nothing.
func TestAProgramThatDoesNotStart(t *testing.T) {
	_, before, err := programs.Find(t.Context(), programs.Kube)
	succeeds(t, err)
	m := upAt(t, before, "/opt/hactl/kube", whole.Options{})
	w := m.writer(t, three...)
	const broken = "/root/broken"
	m.shell(t, "m1", "mkdir "+broken+` && for p in kube-apiserver kube-scheduler kube-controller-manager kubectl; do
printf '#!/bin/sh\ncase "$*" in */absent*) exec /opt/hactl/kube/%s "$@";; --version|version*) echo Kubernetes `+before+`1;; *) exit 3;; esac\n' $p >`+broken+`/$p; chmod 755 `+broken+`/$p; done`)
	t.Log(m.refused(t, "m1", 1, "It runs as before, and no other master starts", "upgrade", "apply", "--from", broken, "--canary", "0s", "--ignore", "Backup"))
	stopped := m.run(t.Context(), "m1", "upgrade", "status")
	if t.Log(stopped); stopped.code != 4 || !strings.Contains(stopped.stdout, "kube-apiserver of m") {
		t.Error("want exit code 4, and the part that has failed")
	}
	m.must(t, "m1", "upgrade", "rollback", "--yes")
	m.runs(t, before, three...)
	m.healthy(t, three...)
	w.progress(t, "after a program that does not start")
	w.lost(t)
}

// upgradable starts the default cluster with the oldest minor release of Kubernetes, and with its kubelets.
// It returns that version, and the one in /opt/hactl/between.
func upgradable(t *testing.T) (m *masters, before, between string) {
	t.Helper()
	old, before, err := programs.Find(t.Context(), programs.Before)
	succeeds(t, err)
	next, between, err := programs.Find(t.Context(), programs.Between)
	succeeds(t, err)
	const proxy = "registry.k8s.io/kube-proxy:"
	later, err := images.Upstream(proxy + between) // no test finalizes the next step, after which kube-proxy would follow
	succeeds(t, err)
	return upAt(t, before, "/opt/hactl/before", whole.Options{
		Kubelet: programs.Before, Images: later,
		Lab: hosts.Config{Binds: []hosts.Bind{{Source: old, Target: "/opt/hactl/before"}, {Source: next, Target: "/opt/hactl/between"}}},
	}), before, between
}

// upAt starts the default cluster with the version of Kubernetes that the hosts see in a folder.
func upAt(t *testing.T, version, dir string, o whole.Options) *masters {
	t.Helper()
	o.Config = fmt.Sprintf("kubernetes: {version: %s, binDir: %s} # ours\n", version, kubeDir)
	c, err := whole.Prepare(t.Context(), o)
	succeeds(t, err)
	m := &masters{Cluster: c.Cluster, whole: c}
	t.Cleanup(func() { m.end(t) })
	for _, n := range three {
		m.shell(t, n, "mkdir -p "+kubeDir+" && ln -s "+dir+"/* "+kubeDir)
	}
	m.bootstrap(t, three)
	m.healthy(t, three...)
	m.addonsReady(t)
	return m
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

// upgrade starts the upgrade to the version in a folder of m1, and returns a function that waits for
// its end. No controller may run the new version before all API servers do.
func (m *masters) upgrade(t *testing.T, version, from string) (end func()) {
	t.Helper()
	t.Log(m.must(t, "m1", "upgrade", "plan", "--from", from, "--ignore", "Backup"))
	skew := m.watchSkew(t, version, three)
	began, done := time.Now(), make(chan outcome, 1)
	go func() {
		done <- m.run(t.Context(), "m1", "upgrade", "apply", "--from", from, "--steps", "2", "--canary", "5s", "--ignore", "Backup")
	}()
	return func() {
		t.Helper()
		o := <-done
		if o.code != 0 {
			t.Fatal(o)
		}
		t.Logf("measure: the upgrade to %s: %.0f s: %v", version, time.Since(began).Seconds(), o)
		for _, fault := range skew() {
			t.Error(fault)
		}
	}
}

// cutUpgrade kills the work of an upgrade in each part of each master, and takes m3's power once. It
// returns when the upgrade has ended.
func (m *masters) cutUpgrade(t *testing.T) {
	t.Helper()
	m.upgraded(t, "m2", "an upgrade", func(r upgrade.Record) bool { return r.UnderWay() })
	kills, off := 0, false
	for seen := map[upgrade.Doing]bool{}; ; {
		r := m.upgraded(t, "m2", "the next part", func(r upgrade.Record) bool {
			return !r.UnderWay() || r.Doing != nil && !seen[upgrade.Doing{Master: r.Doing.Master, Part: r.Doing.Part}]
		})
		if !r.UnderWay() {
			break
		}
		now := upgrade.Doing{Master: r.Doing.Master, Part: r.Doing.Part}
		seen[now] = true
		if !off && now.Part != upgrade.Programs && now.Master == "m3" {
			off = true
			m.powerOff(t, "m3")
			m.powerOn(t, "m3")
		} else if m.command(t.Context(), now.Master, "systemctl", "kill", "-s", "KILL", "hactl-upgrade").code == 0 {
			kills++
		}
	}
	if t.Logf("the work was killed in %d of 9 parts", kills); kills == 0 || !off {
		t.Errorf("nothing was killed, or m3 kept its power: %d, %v", kills, off)
	}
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

// upgraded waits until the record of the cluster's upgrade is as wanted, and returns it.
func (m *masters) upgraded(t *testing.T, host, what string, is func(upgrade.Record) bool) upgrade.Record {
	t.Helper()
	var record upgrade.Record
	testwait.For(t, what, patience, func() error {
		var report struct{ Upgrade *upgrade.Record } // a new one: JSON omits what is empty
		o := m.run(t.Context(), host, "upgrade", "status", "-o", "json")
		if err := json.Unmarshal([]byte(o.stdout), &report); err != nil {
			return fmt.Errorf("%w: %v", err, o)
		}
		if report.Upgrade == nil || !is(*report.Upgrade) {
			return fmt.Errorf("%v", o)
		}
		record = *report.Upgrade
		return nil
	})
	return record
}

// runs checks that every program of the masters has the version, and that the configuration names
// it.
func (m *masters) runs(t *testing.T, version string, names ...string) {
	t.Helper()
	for _, n := range names {
		for program, exe := range m.programs(t.Context(), n) {
			if got := strings.Fields(m.shell(t, n, exe+" --version").stdout); len(got) != 2 || got[1] != version {
				t.Errorf("%s of %s is %v, want %s", program, n, got, version)
			}
		}
		if text := m.shell(t, n, "cat /etc/hactl/cluster.yaml").stdout; !strings.Contains(text, "kubernetes: {version: "+version+", binDir: "+kubeDir+"} # ours\n") {
			t.Errorf("the configuration of %s:\n%s", n, text)
		}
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

// programs returns the files that Kubernetes' processes on a host run, by program name. Processes
// that are only asked about their version or their flags do not count, nor does a test restore's.
func (m *masters) programs(ctx context.Context, host string) map[string]string {
	found := map[string]string{}
	o := m.command(ctx, host, "sh", "-c", `for p in kube-apiserver kube-scheduler kube-controller-manager; do for i in $(pidof $p); do
	case $(tr '\0' ' ' </proc/$i/cmdline) in ''|*/absent*|*' --version'*|*--etcd-servers=unix:*) ;; *) echo $p $(readlink /proc/$i/exe);; esac
done; done`)
	for line := range strings.Lines(o.stdout) {
		if f := strings.Fields(line); len(f) == 2 && filepath.Base(f[1]) == f[0] { // not a script in its place
			found[f[0]] = f[1]
		}
	}
	return found
}

// watchSkew checks repeatedly whether a controller runs the new version while an API server still runs
// the old one. The returned func stops it and returns what it found.
func (m *masters) watchSkew(t *testing.T, version string, names []string) func() []string {
	ctx, stop := context.WithCancel(t.Context())
	var faults []string
	var done sync.WaitGroup
	isNew := func(exe string) bool { return filepath.Base(filepath.Dir(exe)) == version }
	which := func(apiServers, young bool) map[string]bool {
		found := map[string]bool{}
		for _, n := range names {
			for program, exe := range m.programs(ctx, n) {
				if (program == "kube-apiserver") == apiServers && isNew(exe) == young {
					found[program+" of "+n] = true
				}
			}
		}
		return found
	}
	look := func() { // it asks no more than it must, since the questions keep the hosts busy
		before := which(false, true)
		if len(before) == 0 {
			return
		}
		old := which(true, false)
		if len(old) == 0 {
			return
		}
		for program := range which(false, true) {
			if before[program] { // new both before and after the check of the API servers
				faults = append(faults, fmt.Sprintf("%s is newer than %v", program, slices.Sorted(maps.Keys(old))))
			}
		}
	}
	done.Go(func() {
		for ctx.Err() == nil {
			look()
			select {
			case <-ctx.Done():
			case <-time.After(time.Second):
			}
		}
	})
	return func() []string { stop(); done.Wait(); return faults }
}
