package restore

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/hactl/hactl/internal/backup/checkpoint"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/kube"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/ops/converge"
	"github.com/hactl/hactl/test/must"
)

// A restore ends after it has moved the old keys aside, and before it has written all files. The same
// command completes it, with the files that only the old directory of keys had.
func TestInterruptedWhileReplacingTheKeys(t *testing.T) {
	t.Parallel()
	o, key, _ := rotatedMaster(t, databaseOf(t, 1))
	l := o.Machine.Layout
	own := filepath.Join(layout.Layout{}.PKI(), "own.yaml")
	must.WriteFile(t, l.Under(own), "only here")
	must.WriteFile(t, filepath.Join(l.ConfigDropIns(), "own.yaml"), "apiServer: {extraArgs: {admission-control-config-file: "+own+", audit-policy-file: /etc/new/audit.yaml}}\n")
	o.Source.Files = map[string][]byte{"etc/new/audit.yaml": []byte("restored")}

	blocked := o
	blocked.Confirm = func(string) (bool, error) { return true, os.WriteFile(l.Under("/etc/new"), nil, 0o600) }
	if _, err := Run(t.Context(), blocked); err == nil || contentOf(l.Under(own)) != "" {
		t.Fatalf("it did not end with the keys moved aside: %v", err)
	}
	must.Do(t, os.Remove(l.Under("/etc/new")))
	result := must.Get(Run(t.Context(), o))(t)
	if got := contentOf(l.Under(own)); got != "only here" || contentOf(l.Under("/etc/new/audit.yaml")) != "restored" || len(result.Rotated) != 1 {
		t.Errorf("its own file has %q; rotated keys: %v", got, result.Rotated)
	}
	if _, err := os.Lstat(heldKeys(l)); err == nil {
		t.Error("the old keys still look as if they were being replaced")
	}
	if err := Undo(t.Context(), o); err != nil || contentOf(kube.EncryptionFile(l)) != key {
		t.Errorf("the undo did not put back the key: %v", err)
	}
}

// A restore is killed when it has moved the key for Secrets into the directory of keys, but not yet that
// directory. The same command still notices that the key was rotated, and keeps it with the old ones.
func TestInterruptedWhileMovingTheKeysAside(t *testing.T) {
	t.Parallel()
	o, key, clusterID := rotatedMaster(t, databaseOf(t, 1))
	l := o.Machine.Layout
	stray := filepath.Join(l.PKI(), layout.EncryptionName)
	must.Do(t, errors.Join(checkpoint.Begin(l, clusterID, o.Source.ID), os.Rename(kube.EncryptionFile(l), stray)))
	result := must.Get(Run(t.Context(), o))(t)
	if len(result.Rotated) != 1 || contentOf(stray) != "" {
		t.Errorf("rotated keys: %v; the old key is among the new ones: %t", result.Rotated, contentOf(stray) != "")
	}
	if aside := filesAside(l); len(aside) != 1 || contentOf(filepath.Join(aside[0], layout.EncryptionName)) != key {
		t.Errorf("the old key is not in %v", aside)
	}
}

func TestKeysAreNotPutBackWhileTheMemberRuns(t *testing.T) {
	m := newMachines(t, 1)[0]
	must.Get(master.EnsureSecrets(m.Layout, m.Cluster))(t)
	aside := must.Get(master.MoveSecretsAside(m.Layout))(t)
	unlock := must.Get(etcddata.Lock(m.Layout.State()))(t)
	o := Options{Machine: converge.Config{Layout: m.Layout, Name: m.Name, Offline: true}}
	if err := PutBack(t.Context(), o, aside); exitcode.Of(err) != exitcode.Refused || !errors.Is(err, etcddata.ErrInUse) {
		t.Errorf("while it runs: %v", err)
	}
	unlock()
	if err := PutBack(t.Context(), o, aside); err != nil {
		t.Errorf("once it is stopped: %v", err)
	}
}

// A test restore can take minutes, and a running member is known to be refused.
func TestARunningMemberIsRefusedBeforeTheBackupIsRead(t *testing.T) {
	m := newMachines(t, 1)[0]
	secrets := must.Get(master.EnsureSecrets(m.Layout, m.Cluster))(t)
	unlock := must.Get(etcddata.Lock(m.Layout.State()))(t)
	defer unlock()
	_, err := Run(t.Context(), Options{Machine: converge.Config{Layout: m.Layout, Name: m.Name, Offline: true}, Source: sourceOf("prod-1", []byte("not a database"), secrets)})
	if exitcode.Of(err) != exitcode.Refused || !errors.Is(err, etcddata.ErrInUse) {
		t.Errorf("got %v", err)
	}
}

// Another command may replace the data while an undo waits for its answer.
func TestAnOutdatedUndoIsRefused(t *testing.T) {
	t.Parallel()
	o, _, _ := rotatedMaster(t, databaseOf(t, 1))
	must.Get(Run(t.Context(), o))(t)
	slow := o
	slow.Confirm = func(string) (bool, error) {
		o.Again = true
		_, err := Run(t.Context(), o)
		return true, err
	}
	if err := Undo(t.Context(), slow); !errors.Is(err, errPlanOutdated) {
		t.Errorf("got %v", err)
	}
}
