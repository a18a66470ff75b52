package main

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/hactl/hactl/internal/backup"
	"github.com/hactl/hactl/internal/backup/ledger"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/ops/backups"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/test/must"
)

// The key is needed most when etcd is gone.
func TestRecoveryKeyWithoutEtcd(t *testing.T) {
	m := newOnlyMaster(t)
	var key string
	m.run(func(*clientv3.Client) { key, _ = m.succeeds("backup", "key") })
	if !strings.Contains(key, "AGE-SECRET-KEY-1") {
		t.Fatalf("the key is %q", key)
	}
	out, talk, err := hactl(t, "", "backup", "key", "--root", m.layout.Root, "--timeout", "100ms")
	if err != nil || out != key || !strings.Contains(talk, "etcd does not respond") {
		t.Errorf("without etcd: %q, %v, %v", talk, err, out == key)
	}
	must.Do(t, os.Remove(filepath.Join(m.layout.PKI(), pki.RecoveryKeyFile)))
	out, talk, err = hactl(t, "", "backup", "key", "--root", m.layout.Root, "--timeout", "100ms")
	if exitcode.Of(err) != exitcode.Unreachable || out != "" || !strings.Contains(talk, "try: the same command on another master") {
		t.Errorf("with neither etcd nor a file: %q, %q", out, talk)
	}
}

// onLine lets a test act on what a command says.
type onLine func(line string)

func (f onLine) Write(line []byte) (int, error) { f(string(line)); return len(line), nil }

func TestSaveWaitsForAScheduledBackup(t *testing.T) {
	m := newOnlyMaster(t)
	m.run(func(etcd *clientv3.Client) {
		book := must.Get(ledger.New(etcd, make([]byte, 32), "prod"))(t)
		release := must.Get(book.Lock(t.Context(), ledger.Saving))(t)
		c, err := backups.Open(backups.Config{Layout: m.layout, Master: "m1", Progress: onLine(func(line string) {
			if strings.HasPrefix(line, "waiting for the backup") {
				release()
			}
		})})
		must.Do(t, err)
		defer c.Close()
		if _, err := c.Save(t.Context(), backups.SaveOptions{Due: new(time.Time)}); exitcode.ReasonOf(err) != exitcode.BackupBusy {
			t.Errorf("another scheduled one: %v", err)
		}
		if _, err := c.Save(t.Context(), backups.SaveOptions{}); err != nil {
			t.Error(err)
		}
	})
}

// prune first shows what it will remove, and keeps a backup that a master is restoring.
func TestPrune(t *testing.T) {
	m := newOnlyMaster(t)
	m.writeDropIn("etcd: {backup: {keep: 1, to: [\"dir:///a\"]}}\n")
	m.run(func(*clientv3.Client) {
		run := func(args ...string) (string, string) { return m.succeeds(append([]string{"backup"}, args...)...) }
		var saved struct { // as scripts read it
			Name     string
			Places   []struct{ Place string }
			Manifest backup.Manifest
		}
		if out, _ := run("save", "--name", "m1", "-o", "json"); json.Unmarshal([]byte(out), &saved) != nil || len(saved.Places) != 1 {
			t.Fatalf("saved: %s", out)
		}
		place := saved.Places[0].Place
		if out, _ := run("ls"); !strings.Contains(out, " "+place+" ") {
			t.Errorf("saved in %s, and listed are\n%s", place, out)
		}
		run("verify", place+"/"+saved.Name) // as printed
		for dir, created := range map[string]bool{filepath.Join(t.TempDir(), "typo"): true, t.TempDir(): false} {
			if _, talk := run("save", "dir://"+dir, "--name", "m1"); strings.Contains(talk, dir+" did not exist, and was created") != created {
				t.Errorf("a folder that is created (%v): %s", created, talk)
			}
		}
		elsewhere := layout.Layout{Root: t.TempDir()}
		_, talk, err := hactl(t, "", "backup", "verify", place+"/"+saved.Name, "--restore", "--identity", filepath.Join(m.layout.PKI(), pki.RecoveryKeyFile), "--root", elsewhere.Root)
		if _, left := os.Stat(elsewhere.State()); err != nil || !errors.Is(left, os.ErrNotExist) {
			t.Errorf("a test restore on a machine that is no master: %v; left: %v\n%s", err, left, talk)
		}
		id := saved.Manifest.ID
		name := func(revision int) string {
			return backup.Manifest{Cluster: "prod", ID: id, Made: time.Date(2026, 1, 1, 0, 0, revision, 0, time.UTC), Revision: int64(revision)}.Name()
		}
		for revision := 1; revision <= 3; revision++ {
			m.write(m.layout.Under("/a/"+name(revision)), make([]byte, 648))
		}
		must.Do(t, backups.Protect(t.Context(), m.layout, name(2)))
		if _, talk := run("prune", "--dry-run"); !strings.Contains(talk, "2 to remove; nothing was changed") || !strings.Contains(talk, place+"/"+name(1)) || strings.Contains(talk, name(2)) {
			t.Errorf("dry run: %s", talk)
		}
		if _, talk := run("prune", "--yes"); !strings.Contains(talk, "2 removed") {
			t.Errorf("it says %s", talk)
		}
		if out, _ := run("ls"); strings.Count(out, ".age") != 2 || !strings.Contains(out, name(2)) {
			t.Errorf("left are %s", out)
		}
		if _, talk := run("prune", "--yes"); !strings.Contains(talk, "0 to remove; nothing was changed") {
			t.Errorf("again it says %s", talk)
		}
	})
}

// A bad copy is reported, and another one is read. Each day begins with a different place.
func TestVerifyReadsAnotherCopy(t *testing.T) {
	m := newOnlyMaster(t)
	places := []string{m.layout.Under("/a"), m.layout.Under("/b")}
	m.writeDropIn("etcd: {backup: {to: [\"dir:///a\", \"dir:///b\"]}}\n")
	file := filepath.Join(t.TempDir(), "whole")
	m.run(func(*clientv3.Client) {
		m.succeeds("backup", "save", file, "--name", "m1")
	})
	whole := must.Get(os.ReadFile(file))(t)
	damaged := slices.Clone(whole)
	damaged[len(damaged)/2] ^= 1
	told := 0
	for _, name := range []string{"prod-1a2b3c4d-20261218T010203Z-r100.tar.zst.age", "prod-1a2b3c4d-20261219T010203Z-r200.tar.zst.age"} {
		for i, data := range [][]byte{damaged, whole} {
			m.write(filepath.Join(places[i], name), data)
		}
		out, talk, err := hactl(t, "", "backup", "verify", "--root", m.layout.Root)
		if !strings.HasPrefix(out, "dir://"+places[1]+"/"+name+" is intact") {
			t.Errorf("%s: %q, %q", name, out, talk)
		}
		if err != nil && errors.Is(err, backup.ErrDamaged) && strings.Contains(talk, "dir://"+places[0]+"/"+name) {
			told++
		}
	}
	if told != 1 {
		t.Errorf("the place with bad copies was read first on %d of two days", told)
	}
}
