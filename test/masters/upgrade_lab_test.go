//go:build lab

package masters

import (
	"context"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/ops/upgrade"
	"github.com/hactl/hactl/test/hosts"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/programs"
	"github.com/hactl/hactl/test/testwait"
)

const kubeDir = "/srv/kube" // kubernetes.binDir

// A program that accepts its flags but does not start changes nothing. Then the masters go to the next patch
// release, although the work is killed again and again, and although one of them loses its power.
func TestAPatchRelease(t *testing.T) {
	_, before, err := programs.Find(t.Context(), programs.Kube)
	must.Do(t, err)
	dir, next, err := programs.Find(t.Context(), programs.NextPatch(programs.Kube))
	must.Do(t, err)
	m := upWith(t, hosts.Config{Binds: []hosts.Bind{{Source: dir, Target: "/opt/hactl/next"}}})
	m.createAt(t, before, "/opt/hactl/kube")
	w := m.writer(t, three...)
	const broken = "/root/broken"
	m.shell(t, "m1", "mkdir "+broken+` && for p in kube-apiserver kube-scheduler kube-controller-manager kubectl; do
printf '#!/bin/sh\ncase "$*" in */absent*) exec /opt/hactl/kube/%s "$@";; --version|version*) echo Kubernetes `+before+`1;; *) exit 3;; esac\n' $p >`+broken+`/$p; chmod 755 `+broken+`/$p; done`)
	t.Log(m.refused(t, "m1", 1, "It runs as before, and no other master starts", "upgrade", "apply", "--from", broken, "--canary", "0s", "--ignore", "Backup"))
	stopped := m.run(t.Context(), "m1", "upgrade", "status")
	if t.Log(stopped); stopped.code != 4 || !strings.Contains(stopped.stdout, "kube-apiserver of m") {
		t.Error("want exit code 4, and the part that has failed")
	}
	for _, n := range three {
		m.shell(t, n, "systemctl is-active kube-apiserver") // as the message says
	}
	m.must(t, "m1", "upgrade", "rollback", "--yes")
	m.runs(t, before, three...)
	m.healthy(t, three...)
	w.progress(t, "after a program that does not start")

	end := m.upgrade(t, next, "/opt/hactl/next")
	m.cutUpgrade(t)
	end()
	m.runs(t, next, three...)
	m.healthy(t, three...)
	w.lost(t)
}

// createAt creates the cluster with the version of Kubernetes that the hosts see in a folder.
func (m *masters) createAt(t *testing.T, version, dir string) {
	t.Helper()
	for _, n := range three {
		m.shell(t, n, "mkdir -p "+kubeDir+" && ln -s "+dir+"/* "+kubeDir)
	}
	m.apply(t, fmt.Sprintf("kubernetes: {version: %s, binDir: %s} # ours\n", version, kubeDir), three...)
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
		o := (<-done).must(t)
		t.Logf("measure: the upgrade to %s: %.0f s: %v", version, time.Since(began).Seconds(), o)
		for _, fault := range skew() {
			t.Error(fault)
		}
	}
}

// cutUpgrade kills the work of an upgrade once in each kind of part, and takes m3's power once. It
// returns when the upgrade has ended.
func (m *masters) cutUpgrade(t *testing.T) {
	t.Helper()
	m.upgraded(t, "m2", "an upgrade", func(r upgrade.Record) bool { return r.UnderWay() })
	kills, off := map[upgrade.Part]bool{}, false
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
		} else if !kills[now.Part] && m.command(t.Context(), now.Master, "systemctl", "kill", "-s", "KILL", "hactl-upgrade").code == 0 {
			kills[now.Part] = true
		}
	}
	if len(kills) == 0 || !off {
		t.Errorf("nothing was killed, or m3 kept its power: %v, %v", kills, off)
	}
}

// upgraded waits until the record of the cluster's upgrade is as wanted, and returns it.
func (m *masters) upgraded(t *testing.T, host, what string, is func(upgrade.Record) bool) upgrade.Record {
	t.Helper()
	var record upgrade.Record
	testwait.For(t, what, patience, func() error {
		var report struct{ Upgrade *upgrade.Record } // a new one: JSON omits what is empty
		o := m.run(t.Context(), host, "upgrade", "status", "-o", "json")
		if err := o.decode(&report); err != nil {
			return err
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
			sleep.For(ctx, time.Second)
		}
	})
	return func() []string { stop(); done.Wait(); return faults }
}
