package restore

import (
	"bytes"
	"context"
	"errors"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/backup/checkpoint"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/etcdcluster/etcdconf"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/etcdcluster/etcdrestore"
	"github.com/hactl/hactl/internal/kube"
	"github.com/hactl/hactl/internal/ops/journal"
	"github.com/hactl/hactl/internal/ops/steps"
	"github.com/hactl/hactl/test/must"
)

// A restore from before a rotation is given up at each stage. One command returns the master to its
// data and its keys.
func TestAnAbandonedRestoreIsUndone(t *testing.T) {
	t.Parallel()
	database, ms := databaseOf(t, 1), newMachines(t, 1)
	m, l := ms[0], ms[0].Layout
	secrets := newSecrets(t, m)
	restoreOn(t, "prod-1", database, secrets, ms, 0)
	rotated := m.rotateKey()
	for _, c := range []struct {
		until, says string
		mixed       bool // it has the old data and the backup's keys
	}{
		{stepQuiet + ":" + steps.Done, "unfinished", false},
		{journal.StepFiles + ":" + steps.Done, "unfinished", true},
		{journal.StepIntent + ":" + steps.Done, "unfinished", false},
		{started, "in the restored cluster", false},
	} {
		if err := m.restore(t.Context(), sourceOf("prod-2", database, secrets), c.until); err != nil {
			t.Fatalf("until %s: %v", c.until, err)
		}
		err := withRecoveryHint(l, true, context.Canceled)
		if hint := exitcode.HintOf(err); !strings.Contains(err.Error(), c.says) || !strings.Contains(hint, "the same command again") || !strings.Contains(hint, "hactl restore --undo") {
			t.Errorf("Ctrl-C at %s: %v; %s", c.until, err, hint)
		}
		if c.mixed {
			if err := m.bootstrap(); exitcode.Of(err) != exitcode.Refused || !strings.Contains(exitcode.HintOf(err), "--undo") {
				t.Fatalf("bootstrap with keys that do not fit the data: %v", err)
			}
		}
		undo, err := planUndo(l, "")
		if err == nil {
			var said strings.Builder
			o := Options{Machine: m.Config(nil), Confirm: func(string) (bool, error) {
				if strings.Contains(said.String(), "CronJobs") != (undo.data != nil) {
					t.Errorf("undo at %s must warn of CronJobs if it replaces the data: %s", c.until, &said)
				}
				return true, nil
			}}
			o.Machine.Progress = &said
			err = Undo(t.Context(), o)
		}
		if err != nil {
			t.Fatalf("undo at %s: %v", c.until, err)
		}
		if _, err := checkpoint.Open(l, undo.back); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("undo at %s: a copy stays, whose keys a later --put-back would take for the data's: %v", c.until, err)
		}
		if err := m.bootstrap(); err != nil {
			t.Fatalf("bootstrap after the undo at %s: %v", c.until, err)
		}
		areRestored(t, ms) // from the first backup
		key, err := os.ReadFile(kube.EncryptionFile(l))
		if _, pending := checkpoint.Pending(l); err != nil || string(key) != rotated || pending {
			t.Errorf("after the undo at %s: its own key: %v, pending: %v, %v", c.until, string(key) == rotated, pending, err)
		}
	}
	if err := withRecoveryHint(l, true, context.Canceled); !strings.Contains(err.Error(), "before it changed anything") {
		t.Errorf("Ctrl-C during the download: %v", err)
	}
	// The command that restored this cluster, once more, and again after that was interrupted.
	for range 2 {
		if err := m.restore(t.Context(), sourceOf("prod-1", database, secrets), started); err != nil || !m.repeated() {
			t.Errorf("the same backup again: repeated: %v, %v", m.repeated(), err)
		}
	}
}

// --undo is typed on every master. One that the restore never reached must not undo an earlier one.
func TestAnEarlierRestoreIsNotUndoneByMistake(t *testing.T) {
	t.Parallel()
	database, m := databaseOf(t, 1), newMachines(t, 1)[0]
	cfg := must.Get(etcdconf.FromConfig(m.Cluster, m.Layout, m.Name))(t)
	cfg.NoFsync = true
	for range 2 {
		must.Get(etcdrestore.Restore(cfg, etcdrestore.Source{Database: bytes.NewReader(database), Cause: etcddata.Restoring, From: "prod-1"}))(t)
	}
	if undo, err := planUndo(m.Layout, ""); err != nil || undo.data == nil {
		t.Fatalf("right after the restore: %+v, %v", undo, err)
	}
	refused := func(when string, err error) {
		t.Helper()
		must.Do(t, err)
		if _, err := planUndo(m.Layout, ""); exitcode.Of(err) != exitcode.Refused || !strings.Contains(exitcode.HintOf(err), "--put-back") {
			t.Errorf("%s: %v", when, err)
		}
	}
	journal := journal.File(m.Layout)
	refused("another restore ended during its download", os.WriteFile(journal, []byte(`{"version": 1, "command": "restore", "steps": [{"name": "backup", "state": "begun"}]}`), 0o600))
	own, err := etcddata.ReadGeneration(m.Layout.State())
	own.Began = time.Now().Add(-2 * undoWithin)
	refused("long after it", errors.Join(err, os.Remove(journal), own.Save(m.Layout.State())))
}

// An undo that is typed again must not discard what was written since the first one.
func TestABumpIsNotUndone(t *testing.T) {
	t.Parallel()
	database, m := databaseOf(t, 1), newMachines(t, 1)[0]
	cfg := must.Get(etcdconf.FromConfig(m.Cluster, m.Layout, m.Name))(t)
	begin := func(continues string) etcdrestore.Restored {
		return must.Get(etcdrestore.Restore(cfg, etcdrestore.Source{Database: bytes.NewReader(database), Cause: etcddata.Recovering, Continues: continues}))(t)
	}
	old, mistake := begin(""), begin("")
	must.Get(etcdrestore.PutBack(cfg, mistake.Aside))(t)
	begin(old.ClusterID)
	if undo, err := planUndo(m.Layout, ""); !errors.Is(err, errUndone) {
		t.Errorf("%+v, %v", undo, err)
	}
}
