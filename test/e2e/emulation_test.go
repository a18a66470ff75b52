//go:build e2e && upgrade

package e2e

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/ops/upgrade"
	"github.com/hactl/hactl/internal/ops/upgrade/control"
	"github.com/hactl/hactl/internal/ops/upgrade/plan"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/programs"
	"github.com/hactl/hactl/test/testwait"
)

// TestEmulation takes real binaries and their data through the states of an upgrade, its rollback, a
// second upgrade and its finalization. The rollout needs systemd (test/masters), so the test changes the
// binaries and the emulation itself.
func TestEmulation(t *testing.T) {
	oldDir, old, err1 := programs.Find(t.Context(), programs.Between)
	youngDir, young, err2 := programs.Find(t.Context(), programs.Kube)
	must.Do(t, errors.Join(err1, err2))
	c := newCluster(t, "127.0.37.0")
	c.Masters = 1
	m1 := layout.Layout{Root: c.root("m1")}
	asks := func(into any, args ...string) {
		t.Helper()
		r := c.must(t, append(args, "--root", m1.Root, "-o", "json")...)
		if err := json.Unmarshal([]byte(r.stdout), into); err != nil {
			t.Fatal(err, r)
		}
	}
	c.up(t, "--kube-bin", oldDir)
	oldAPIs := c.answer(t, admin, "api-resources", "--cached=false", "-o", "name")
	var p plan.Plan
	if asks(&p, "upgrade", "plan", "--name", "m1", "--from", youngDir, "--steps", "2", "--ignore", "Backup"); p.Emulates != old || p.Findings.Has(plan.CheckFlags) {
		t.Errorf("the plan: %+v", p)
	}

	runs := old
	for i, s := range []struct{ dir, version, emulates string }{{youngDir, young, old}, {oldDir, old, ""}, {youngDir, young, old}, {youngDir, young, ""}} {
		c.must(t, "dev", "down")
		info := filepath.Join(c.Dir, "dev.json") // hactl dev goes back to no older version
		text, err := os.ReadFile(info)
		if err = errors.Join(err, os.WriteFile(info, []byte(strings.ReplaceAll(string(text), runs, s.version)), 0o600),
			config.RecordEmulation(m1, config.Emulating(s.emulates))); err != nil {
			t.Fatal(err)
		}
		runs = s.version
		c.up(t, "--kube-bin", s.dir)
		c.waitHealthy(t)

		effective := config.Kubernetes{Version: s.version, Emulation: config.Emulating(s.emulates)}.Effective()
		var v struct{ GitVersion, EmulationMinor string }
		if err := json.Unmarshal([]byte(c.answer(t, admin, "get", "--raw", "/version")), &v); err != nil || v.GitVersion != s.version || v.EmulationMinor != strconv.Itoa(upgrade.Minor(effective)) {
			t.Fatalf("%+v: the API server is %+v, %v", s, v, err)
		}
		if apis := c.answer(t, admin, "api-resources", "--cached=false", "-o", "name"); (apis == oldAPIs) != (effective == old) {
			t.Errorf("%+v serves\n%s\nand %s\n%s", s, apis, old, oldAPIs)
		}
		c.answer(t, admin, "create", "deployment", fmt.Sprint("d", i), "--image=none.invalid/none")
		testwait.For(t, "the controllers and the scheduler to have seen every Deployment", time.Minute, func() error {
			reasons, err := c.ask(t, admin, "", "get", "pods", "-o", "jsonpath={.items[*].status.conditions[0].reason}")
			if n := strings.Count(reasons, "Unschedulable"); err == nil && n != i+1 {
				err = fmt.Errorf("%d pods: %s", n, reasons)
			}
			return err
		})
		c.answer(t, admin, "get", strings.Join(strings.Fields(c.answer(t, admin, "api-resources", "--verbs=list", "-o", "name")), ","), "-A", "-o", "name")

		var status control.Report
		var final plan.Plan
		asks(&status, "upgrade", "status")
		asks(&final, "upgrade", "finalize", "--name", "m1", "--dry-run", "--ignore", "Backup")
		if awaits := s.emulates != ""; status.EmulatedVersion != s.emulates || status.AwaitsFinalize != awaits || (len(final.Steps) == 2) != awaits ||
			strings.Contains(c.must(t, "dev", "status", "-o", "json").stdout, "upgrade-not-finalized") != awaits {
			t.Errorf("%+v: %+v, %+v", s, status, final)
		}
	}
}
