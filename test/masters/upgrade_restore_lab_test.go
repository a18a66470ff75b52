//go:build lab && matrix

package masters

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/hactl/hactl/internal/ops/upgrade"
)

// A cluster returns to its old release by a restore, as docs/upgrade.md says: while the masters are upgrading, and
// after the upgrade was finalized. In between, a backup from the middle of the upgrade lets that be continued.
func TestARestoreDuringAnUpgrade(t *testing.T) {
	m, before, between := upgradable(t)
	const early, midway = "/root/early.age", "/root/midway.age"
	saveAs := func(file string) {
		m.save(t, "m1", "m2", "m3")
		for _, n := range three {
			m.shell(t, n, "mv "+savedAs+" "+file)
		}
	}
	for _, n := range three {
		m.shell(t, n, "cp /etc/hactl/cluster.yaml /root/old.yaml")
	}
	saveAs(early)

	watching, stop := context.WithCancel(t.Context())
	var command sync.WaitGroup
	defer command.Wait()
	defer stop()
	command.Go(func() {
		t.Log(m.run(watching, "m1", "upgrade", "apply", "--from", "/opt/hactl/between", "--steps", "2", "--canary", "5s", "--ignore", "Backup"))
	})
	for i := range three {
		m.upgraded(t, "m1", "one more new API server", func(r upgrade.Record) bool { return r.UnderWay() && r.Masters[i].APIServer == between })
		if i == 0 {
			saveAs(midway)
		}
	}
	m.upgraded(t, "m1", "the first master to be done", func(r upgrade.Record) bool { return r.UnderWay() && r.Masters[0].Controllers == between })
	stop()
	m.restoreOldRelease(t, early)
	m.healthy(t, three...)
	m.runs(t, before, three...)
	m.knowsNoUpgrade(t)

	said := m.restoreOldRelease(t, midway)
	if paused := m.run(t.Context(), "m2", "upgrade", "status"); !strings.Contains(said, "is unfinished, and paused") || !strings.Contains(paused.stdout, "paused by a restore") {
		t.Fatalf("the upgrade in the backup is not paused: %v", paused)
	}
	m.runs(t, before, three...)
	m.healthy(t, three...)
	t.Log(m.must(t, "m2", "upgrade", "apply", "--canary", "0s"))
	m.runs(t, between, three...)
	m.emulates(t, before)
	m.healthy(t, three...)

	m.must(t, "m3", "upgrade", "finalize", "--yes", "--canary", "0s", "--ignore", "Backup")
	m.restoreOldRelease(t, early)
	m.healthy(t, three...)
	m.runs(t, before, three...)
	m.knowsNoUpgrade(t)
	m.addonsReady(t)
}

// restoreOldRelease restores a backup on all masters, with the configuration from before the upgrade. Where a part
// of the upgrade is in the way, it takes the manual's steps. It returns what the commands have said.
func (m *masters) restoreOldRelease(t *testing.T, file string) string {
	t.Helper()
	outcomes := make([]outcome, len(three))
	together(three, func(i int, n string) {
		restore := func() outcome {
			return m.run(t.Context(), n, "restore", "--yes", "--timeout", "8m", "--config", "/root/old.yaml", "--identity", savedKey, file)
		}
		if outcomes[i] = restore(); outcomes[i].code != 0 && strings.Contains(outcomes[i].stderr, "runs on this machine") {
			t.Log(outcomes[i], m.command(t.Context(), n, "systemctl", "stop", "hactl-agent", "hactl-upgrade"))
			outcomes[i] = restore()
		}
	})
	said := fmt.Sprint(outcomes)
	if t.Log(said); slices.ContainsFunc(outcomes, func(o outcome) bool { return o.code != 0 }) {
		t.Fatal("a restore has failed")
	}
	return said
}

// knowsNoUpgrade checks that no master works on an upgrade, or asks for one to be finalized.
func (m *masters) knowsNoUpgrade(t *testing.T) {
	t.Helper()
	for _, n := range three {
		m.shell(t, n, "! systemctl is-active hactl-upgrade")
		var report struct {
			Upgrade        *upgrade.Record
			AwaitsFinalize bool
		}
		o := m.must(t, n, "upgrade", "status", "-o", "json")
		if err := json.Unmarshal([]byte(o.stdout), &report); err != nil || report.Upgrade != nil || report.AwaitsFinalize {
			t.Errorf("%v: %v", err, o)
		}
		if o := m.run(t.Context(), n, "status"); strings.Contains(o.stdout, "emulates") {
			t.Error(o)
		}
	}
}
