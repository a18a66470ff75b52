package worker

import (
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/ops/preflight"
	"github.com/hactl/hactl/test/must"
)

func TestANodeKeepsItsNameIfTheHostIsRenamed(t *testing.T) {
	host := must.Get(nameOf("", ""))(t)
	for node, restarts := range map[string]bool{host: false, "renamed-" + host: true} {
		w := newWhole(t)
		r := &run{cfg: w.cfg, kubelet: "/k", record: Record{Node: node}}
		file, started := dropInFile(w.cfg.Layout), time.Unix(2e6, 0)
		w.write("/etc/systemd/system/"+dropIn, strings.Replace(string(service(w.cfg.Layout, "/k", r.record)), " --hostname-override="+node, "", 1))
		must.Do(w.T, os.Chtimes(file, time.Unix(1e6, 0), time.Unix(1e6, 0)))
		must.Do(w.T, r.placeDropIn())
		w.has("/etc/systemd/system/"+dropIn, "--hostname-override="+node+" ")
		if changedSince(started, file) != restarts {
			t.Errorf("node %s of an earlier release on host %s: want a restart: %v", node, host, restarts)
		}
	}
}

// A missing module stops a new worker before it is changed, but not a node that runs without it.
func TestANewCheckOnlyWarnsARunningNode(t *testing.T) {
	w := newWhole(t)
	w.write("/proc/sys/kernel/osrelease", "6.12.0\n")
	w.write("/lib/modules/6.12.0/modules.dep", "kernel/nf_tables.ko:\n")
	r := &run{cfg: Config{Layout: w.cfg.Layout}, settings: &w.settings}
	if report, err := r.checkForAddons(); err != nil || !slices.Equal(report.Findings.Errors(), []string{preflight.CheckModules}) {
		t.Errorf("a new worker: %+v, %v", report, err)
	}
	must.Do(w.T, w.join())
	if report, err := r.checkForAddons(); err != nil || !report.Ready || !report.Findings.Has(preflight.CheckModules) {
		t.Errorf("a node: %+v, %v", report, err)
	}
}

func TestTheChecksKnowWhatTheKubeletWillBeTold(t *testing.T) {
	w, c := newWhole(t), config.DefaultV1()
	w.write("/etc/resolv.conf", "nameserver 127.0.0.53\n")
	refused := func() bool {
		report := must.Get(OnMaster{Layout: w.cfg.Layout}.CheckFiles(c, nil))(w.T)
		return slices.Contains(report.Findings.Errors(), preflight.CheckResolver)
	}
	if !refused() {
		t.Error("a resolver on loopback passes")
	}
	if w.write("/run/systemd/resolve/resolv.conf", "nameserver 10.0.0.1\n"); refused() {
		t.Error("systemd-resolved is refused")
	}
	checks, err := (&run{cfg: Config{Layout: layout.Layout{Root: t.TempDir()}, master: &asMaster{cluster: c}}}).checks()
	if reserved, _ := checks.Settings["kubeReserved"].(object); err != nil || reserved["memory"] != reservation()["memory"] {
		t.Errorf("a master's reservation: %v, %v", checks.Settings, err)
	}
}
