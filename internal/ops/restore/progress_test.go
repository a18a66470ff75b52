package restore

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/backup/checkpoint"
	"github.com/hactl/hactl/internal/etcdcluster/etcdrestore"
	"github.com/hactl/hactl/internal/ops/journal"
	"github.com/hactl/hactl/internal/ops/local"
	"github.com/hactl/hactl/test/hosttest"
	"github.com/hactl/hactl/test/must"
)

// A second restore of one backup is interrupted, so only the journal tells the old cluster from the new one.
// The files are in each release's format, without the earlier steps. 0.1.0 had no restore.
func TestARestoreOfAnOlderReleaseContinues(t *testing.T) {
	t.Parallel()
	const (
		head = `{"version": 1, "command": "restore", "master": "m1", "began": "2026-12-01T10:00:00Z",
			"steps": [{"name": "$STEP", "state": "done", "changed": "2026-12-01T10:00:09Z"}], `
		change = `{"stage": "restoring", "backup": "prod-1", "began": "2026-12-01T10:00:05Z", "back": "$OLD", "saved": "$OLD"}`
	)
	database, m := databaseOf(t, 1), newMachines(t, 1)[0]
	l, secrets := m.Layout, newSecrets(t, m)
	restore := func(again bool, until string) error {
		return hosttest.Interrupt(until, func(hook func(step, state string)) error {
			_, err := Run(t.Context(), Options{Machine: m.Config(hook), Source: sourceOf("prod-1", database, secrets), Again: again, generations: m.Others})
			return err
		})
	}
	must.Do(t, restore(false, ""))
	for release, files := range map[string]map[string]string{
		"0.2.0": {"bootstrap.json": head + `"restore": {"backup": "prod-1", "replaces": "$OLD"}}`},
		"0.3.0": {"bootstrap.json": head + `"restore": {"backup": "prod-1", "replaces": "$OLD"}}`, "restore.json": change},
		"0.4.0": {"bootstrap.json": head + `"restore": {"backup": "prod-1", "replaces": "$OLD", "asked": " --to latest", "moment": "3"}}`, "restore.json": change},
	} {
		for step, replaced := range map[string]bool{"secrets": false, "intent": true} {
			old, aside := must.Get(local.Generation(l))(t).ClusterID, len(etcdrestore.ListAside(l.EtcdData()))
			must.Do(t, errors.Join(restore(true, step+":done"), checkpoint.Finish(l)))
			for name, text := range files {
				must.WriteFile(t, filepath.Join(l.State(), name), strings.NewReplacer("$STEP", step, "$OLD", old).Replace(text))
			}
			err := restore(replaced, "") // without the journal, this would replace the data twice, or never
			_, pending := checkpoint.Pending(l)
			if times := len(etcdrestore.ListAside(l.EtcdData())) - aside; err != nil || times != 1 || pending || m.repeated() {
				t.Fatalf("%s, after %s: the data was replaced %d times; pending: %v; %v", release, step, times, pending, err)
			}
			areRestored(t, []*machine{m})
		}
	}
}

// Each run begins the journal's steps anew, so a second interruption hides how far the first run came.
func TestAMomentSurvivesASecondInterruption(t *testing.T) {
	m, src := newMachines(t, 1)[0], sourceOf("prod-1", nil, nil)
	src.Secrets, src.from.To, src.fixed = newSecrets(t, m), "10m ago", "noon"
	for _, c := range []struct{ step, pending, want string }{
		{"backup", "", ""},
		{"serve", "", "noon"},
		{"backup", "another", ""},
		{"backup", "prod-1", "noon"}, // 0.4.0 was interrupted twice
	} {
		must.WriteFile(t, journal.File(m.Layout), fmt.Sprintf(`{"version": 1, "command": "restore", "steps": [{"name": %q}], "restore": {"backup": "prod-1"}}`, c.step))
		if c.pending != "" {
			must.WriteFile(t, filepath.Join(m.Layout.State(), "restore.json"), fmt.Sprintf(`{"stage": "restoring", "backup": %q}`, c.pending))
		}
		err := m.restore(t.Context(), src, "preflight:begun")
		if got := continuedMoment(m.Layout, src.from); err != nil || got != c.want {
			t.Errorf("%+v: got %q, %v", c, got, err)
		}
	}
}

// The same words mean a later moment once the interrupted restore has been given up.
func TestAnUndoForgetsTheMoment(t *testing.T) {
	t.Parallel()
	database, ms := databaseOf(t, 1), newMachines(t, 1)
	m := ms[0]
	src := sourceOf("prod-2", database, newSecrets(t, m))
	src.from.To, src.fixed = "10m ago", "noon"
	restoreOn(t, "prod-1", database, src.Secrets, ms, 0)
	for _, offline := range []bool{false, true} {
		if err := m.restore(t.Context(), src, journal.StepFiles+":done"); err != nil || continuedMoment(m.Layout, src.from) != "noon" {
			t.Fatalf("the interrupted restore has no moment: %v", err)
		}
		o := Options{Machine: m.Config(nil), Confirm: func(string) (bool, error) { return true, nil }}
		o.Machine.Offline = offline
		err := Undo(t.Context(), o)
		if got := continuedMoment(m.Layout, src.from); err != nil || got != "" {
			t.Errorf("after an undo, offline %v: got %q, %v", offline, got, err)
		}
	}
}
