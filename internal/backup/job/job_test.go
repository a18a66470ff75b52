package job

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/hactl/hactl/internal/backup"
	"github.com/hactl/hactl/internal/backup/ledger"
	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcdadmin"
	"github.com/hactl/hactl/internal/etcdcluster/etcdrestore"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/test/etcdtest"
	"github.com/hactl/hactl/test/must"
)

func TestMain(m *testing.M) { etcdtest.VerifyTestMain(m) }

// bench is a master whose cluster has one etcd member.
type bench struct {
	job    *Job
	cfg    Config
	client *clientv3.Client
	dir    string // of the first place
}

func newBench(t *testing.T, to ...string) *bench {
	t.Helper()
	etcd := etcdtest.Start(t, 1, etcdtest.Options{})
	client := etcd.Client()
	root := t.TempDir()
	c := config.Default()
	c.Name = "prod"
	c.Etcd.Backup.To = append([]string{"dir:///backups of größe"}, to...)
	book := must.Get(ledger.New(client, make([]byte, 32), c.Name))(t)
	b := &bench{client: client, dir: filepath.Join(root, "backups of größe")}
	b.cfg = Config{
		Cluster: c, Layout: layout.Layout{Root: root}, Master: "m1", Ledger: book,
		Admin: etcdadmin.New(etcdadmin.Config{Endpoints: etcd.Endpoints()}),
		Files: func() (map[string][]byte, error) { return map[string][]byte{"etc/x": []byte("file")}, nil },
	}
	must.Do(t, b.cfg.Layout.MkdirAll())
	b.job = New(b.cfg)
	for i := range 1200 {
		must.Get(client.Put(t.Context(), fmt.Sprintf("/registry/%04d", i), strings.Repeat("v", 50)))(t)
	}
	return b
}

// open reads the newest backup with the cluster's own key.
func (b *bench) open(t *testing.T) *backup.Reader {
	t.Helper()
	targets, _ := Destinations(b.cfg.Cluster, b.cfg.Layout)
	newest := must.Get(backup.Newest(t.Context(), targets[0]))(t)
	f := must.Get(targets[0].Open(t.Context(), newest.Name))(t)
	t.Cleanup(func() { _ = f.Close() })
	key := must.Get(KeepRecoveryKey(t.Context(), b.cfg.Ledger, b.cfg.Layout))(t)
	ids := must.Get(backup.ParseIdentities(key))(t)
	r := must.Get(backup.NewReader(f, ids...))(t)
	t.Cleanup(r.Close)
	return r
}

func (b *bench) update(t *testing.T, change func(*ledger.State)) {
	t.Helper()
	must.Do(t, b.cfg.Ledger.Update(t.Context(), change))
}

// refusing is a Judge that counts keys, and accepts nothing.
type refusing struct{ seen int64 }

var errRefused = errors.New("refused")

func (r *refusing) See(_, _ []byte) { r.seen++ }

func (*refusing) Try(context.Context, *etcdrestore.TestMember, string) error { return errRefused }

// A backup of a running cluster is restored to a member, which must have every key. If one place
// fails, the others still receive the backup.
func TestSaveAndRehearse(t *testing.T) {
	b := newBench(t, "dir:///proc/nowhere")
	b.cfg.Cluster.Etcd.Backup.To[1] = "dir:///file/below"
	must.Do(t, os.WriteFile(b.cfg.Layout.Under("/file"), nil, 0o600))
	r := must.Get(b.job.Save(t.Context()))(t)
	if len(r.Destinations) != 2 || r.Destinations[0].Error != "" || r.Destinations[1].Error == "" || r.Manifest.Keys < 1200 {
		t.Errorf("result %+v", r)
	}
	state, err := b.cfg.Ledger.State(t.Context())
	if err != nil || state.Last().IsZero() || state.Failed != nil || state.Destinations[0].Newest != r.Name || state.Destinations[1].Failed == nil {
		t.Errorf("the ledger says %+v, %v", state, err)
	}
	if entries, err := filepath.Glob(b.cfg.Layout.State() + "/.backup-*"); err != nil || len(entries) > 0 {
		t.Errorf("left in the state folder: %v, %v", entries, err)
	}
	opened := b.open(t)
	if string(opened.Files["etc/x"]) != "file" || opened.Manifest.EtcdID == "" || len(opened.Manifest.Members) != 1 {
		t.Errorf("in it: %q, %+v", opened.Files, opened.Manifest)
	}
	scratch := must.Get(DefaultScratch(b.cfg.Layout))(t)
	if fi, err := os.Stat(scratch.Dir); err != nil || fi.Mode().Perm() != 0o700 {
		t.Errorf("others may read what is restored: %v, %v", fi, err)
	}
	stopped, stop := context.WithCancel(t.Context())
	stop()
	if _, err := restoreInto(stopped, t.TempDir(), b.open(t), nil, nil); !errors.Is(err, context.Canceled) {
		t.Errorf("a test restore goes on after Ctrl-C: %v", err)
	}
	judge := &refusing{}
	got, err := TestRestore(t.Context(), opened, nil, scratch, Pace{Gentle: true}, judge)
	if !errors.Is(err, errRefused) || judge.seen < got.Keys {
		t.Fatalf("the judge saw %d of %d keys: %v", judge.seen, got.Keys, err)
	}
	if got.Keys != r.Manifest.Keys || got.Revision < r.Manifest.Revision {
		t.Errorf("restored: %+v, saved were %d keys at revision %d", got, r.Manifest.Keys, r.Manifest.Revision)
	}
	if entries, err := os.ReadDir(scratch.Dir); err != nil || len(entries) > 0 {
		t.Errorf("left of the rehearsal: %v, %v", entries, err)
	}
}

// Only one backup runs in the whole cluster. A failure is remembered with the time of the first
// one.
func TestOneAtATimeAndFailuresAreKept(t *testing.T) {
	b := newBench(t)
	release := must.Get(b.cfg.Ledger.Lock(t.Context(), ledger.Saving))(t)
	if _, err := b.job.Save(t.Context()); !errors.Is(err, ledger.ErrBusy) {
		t.Errorf("while another makes one: %v", err)
	}
	release()
	if _, err := b.job.SaveDue(t.Context(), time.Time{}); err != nil {
		t.Error(err)
	}
	if _, err := b.job.SaveDue(t.Context(), time.Time{}); !errors.Is(err, ledger.ErrBusy) {
		t.Errorf("two masters saw that one is due, and both made it: %v", err)
	}
	away := errors.New("the files cannot be read")
	b.job.cfg.Files = func() (map[string][]byte, error) { return nil, away }
	for range 2 {
		if _, err := b.job.Save(t.Context()); !errors.Is(err, away) {
			t.Errorf("got %v", err)
		}
	}
	state, err := b.cfg.Ledger.State(t.Context())
	if err != nil || state.Failed == nil || !strings.Contains(state.Failed.Error, away.Error()) || state.Failed.Since.After(state.Tried) {
		t.Errorf("the ledger says %+v, %v", state, err)
	}
	b.job.cfg.Files = b.cfg.Files
	must.Get(b.job.Save(t.Context()))(t)
	if state, err = b.cfg.Ledger.State(t.Context()); err != nil || state.Failed != nil {
		t.Errorf("after a good one: %+v, %v", state, err)
	}
}

// Another master has mounted a share that was never mounted here.
func TestAShareThatWasNeverMounted(t *testing.T) {
	b := newBench(t)
	url := b.cfg.Cluster.Etcd.Backup.To[0]
	b.update(t, func(s *ledger.State) { s.Note(ledger.Destination{URL: url, Newest: "x", Master: "m2"}) })
	if _, err := b.job.Save(t.Context()); !errors.Is(err, backup.ErrNotMounted) {
		t.Errorf("a folder on the disk was filled: %v", err)
	}
	if _, err := os.Stat(b.dir); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the folder was made: %v", err)
	}
	marker := filepath.Join(b.dir, ".hactl-backups")
	for _, c := range []struct {
		marker string
		want   error
	}{{"hactl's, of the first backup", backup.ErrNotMounted}, {"", nil}} {
		must.Do(t, atomicfile.MkdirWrite(marker, []byte(c.marker), 0o600, 0o700))
		if _, err := b.job.Save(t.Context()); !errors.Is(err, c.want) {
			t.Errorf("with the marker %q: %v, want %v", c.marker, err, c.want)
		}
	}
}

// The master that exports the directory has the others' backups on its own disk.
func TestTheServerOfAShare(t *testing.T) {
	b := newBench(t)
	r := must.Get(b.job.Save(t.Context()))(t)
	b.update(t, func(s *ledger.State) { s.Destinations[0].Master, s.Destinations[0].OwnDisk = "m2", false })
	if _, err := b.job.Save(t.Context()); err != nil {
		t.Errorf("%s is there, and yet: %v", r.Name, err)
	}
}

// While one master restores a backup, the others still make new ones, but must keep that one.
func TestABackupThatIsRestoredStays(t *testing.T) {
	b := newBench(t)
	b.cfg.Cluster.Etcd.Backup.Keep = 1
	save := func(restoring string) Result {
		t.Helper()
		b.update(t, func(s *ledger.State) { s.Restoring = restoring })
		return must.Get(b.job.Save(t.Context()))(t)
	}
	old := save("")
	next := save(old.Name)
	if got := save(old.Name).Destinations[0].Pruned; !slices.Equal(got, []string{next.Name}) {
		t.Errorf("while %s is restored, %v are removed", old.Name, got)
	}
	if got := save("").Destinations[0].Pruned; !slices.Contains(got, old.Name) {
		t.Errorf("afterwards %v are removed", got)
	}
}

// A restored cluster, or a copy of a cluster, has separate backups.
func TestOneIDForEachEtcdCluster(t *testing.T) {
	b := newBench(t)
	id := func() string {
		t.Helper()
		id, err := b.cfg.Ledger.ID(t.Context())
		if err != nil || len(id) != 8 {
			t.Errorf("%q, %v", id, err)
		}
		return id
	}
	first := id()
	if id() != first {
		t.Error("it changes")
	}
	must.Get(b.client.Put(t.Context(), "/hactl/v1/backup/id-of", "the cluster that the data came from"))(t)
	second := id()
	if second == first || id() != second {
		t.Errorf("%s became %s", first, second)
	}
	must.Get(b.client.Put(t.Context(), "/hactl/v1/backup/id-of", "the next one"))(t)
	if o, err := b.cfg.Ledger.Owner(t.Context()); err != nil || !slices.Equal(o.Earlier, []string{first, second}) {
		t.Errorf("after %s and %s: %+v, %v", first, second, o, err)
	}
}

// A restored cluster does not claim the backups of the old one. A recovered one still has them.
func TestRestoredClusterHasNoBackupsYet(t *testing.T) {
	b := newBench(t)
	taken := time.Date(2026, 12, 1, 0, 0, 0, 0, time.UTC)
	generation := func(id, cause string) {
		t.Helper()
		must.Get(b.client.Put(t.Context(), "/hactl/generations/"+id, `{"cause":"`+cause+`"}`))(t)
	}
	expect := func(what string, places int) {
		t.Helper()
		s, err := b.cfg.Ledger.State(t.Context())
		if err != nil || len(s.Destinations) != places || (s.TestRestore != nil) != (places > 0) || !s.KeyTaken.Equal(taken) || s.Proven != "proven" {
			t.Errorf("%s: %+v, %v", what, s, err)
		}
		if r, _, err := ledger.Remembered(t.Context(), b.client); err != nil || len(r.Destinations) != places {
			t.Errorf("%s, a member remembers %+v, %v", what, r, err)
		}
	}
	made := func(s *ledger.State) {
		s.Destinations, s.TestRestore = []ledger.Destination{{URL: "dir:///b", Newest: "x", Made: taken}}, &ledger.TestRestore{At: taken}
	}
	generation("a", "restored")
	b.update(t, func(s *ledger.State) { made(s); s.KeyTaken, s.Proven = taken, "proven" })
	expect("made since the last restore", 1)
	generation("b", "recovered")
	expect("recovered", 1)
	generation("c", "restored")
	expect("restored", 0)
	b.update(t, func(s *ledger.State) { s.Began = taken })
	expect("restored, and something was written", 0)
	b.update(t, made)
	expect("made since", 1)
}

// All masters get the same key, even if their files contain different ones. If etcd's copy can no
// longer be decrypted, the file's key is used.
func TestOneRecoveryKey(t *testing.T) {
	b := newBench(t)
	other := layout.Layout{Root: t.TempDir()}
	first := must.Get(KeepRecoveryKey(t.Context(), b.cfg.Ledger, b.cfg.Layout))(t)
	second, err := KeepRecoveryKey(t.Context(), b.cfg.Ledger, other)
	if err != nil || string(first) != string(second) {
		t.Errorf("two masters have two keys: %v", err)
	}
	foreign := must.Get(backup.NewRecoveryKey("prod"))(t)
	file := filepath.Join(other.PKI(), "hactl/recovery.key")
	must.Do(t, os.WriteFile(file, foreign, 0o600))
	if third, err := KeepRecoveryKey(t.Context(), b.cfg.Ledger, other); err != nil || string(third) != string(first) {
		t.Errorf("a master that had another key: %v", err)
	}
	if aside, err := filepath.Glob(file + ".before-*"); err != nil || len(aside) != 1 {
		t.Errorf("the other key is lost: %v, %v", aside, err)
	}
	if fi, err := os.Stat(filepath.Join(other.PKI(), "hactl/recovery.key")); err != nil || fi.Mode().Perm() != 0o600 {
		t.Errorf("the file: %v, %v", fi, err)
	}
	value, err := b.client.Get(t.Context(), "/hactl/v1/backup/key")
	if err != nil || len(value.Kvs) != 1 || strings.Contains(string(value.Kvs[0].Value), "AGE-SECRET-KEY") {
		t.Errorf("in etcd it can be read: %v, %v", value, err)
	}
	taken := func() bool { return !must.Get(b.cfg.Ledger.State(t.Context()))(t).KeyTaken.IsZero() }
	b.update(t, func(s *ledger.State) { s.KeyTaken = time.Now() })
	if _, err := KeepRecoveryKey(t.Context(), b.cfg.Ledger, other); err != nil || !taken() {
		t.Errorf("the key that was taken is the same, and forgotten: %v", err)
	}
	gossip := make([]byte, 32)
	gossip[0] = 1
	anew := must.Get(ledger.New(b.client, gossip, "prod"))(t)
	if third, err := KeepRecoveryKey(t.Context(), anew, other); err != nil || string(third) != string(first) {
		t.Errorf("after the gossip key changed: %v", err)
	}
	if taken() {
		t.Error("the key is another one than was taken, as far as anybody knows, and nobody is told to take it")
	}
	gone, cancel := context.WithCancel(t.Context())
	cancel()
	if key, err := KeepRecoveryKey(gone, anew, other); err != nil || string(key) != string(first) {
		t.Errorf("without etcd: %v", err)
	}
	if _, err := KeepRecoveryKey(gone, anew, layout.Layout{Root: t.TempDir()}); err == nil {
		t.Error("without etcd and file there is a key")
	}
}

// A rotation begins while a backup reads the files, which then have keys that a former master must not get.
func TestTheOldRecoveryKeyOpensOnlyOldBackups(t *testing.T) {
	b := newBench(t)
	var before, after bytes.Buffer
	must.Get(b.job.Write(t.Context(), &before))(t)
	old := must.Get(ReadRecoveryKey(b.cfg.Layout))(t)
	next := backup.WithFormerKeys(must.Get(backup.NewRecoveryKey("prod"))(t), old)
	b.cfg.Files = func() (map[string][]byte, error) { return nil, WriteRecoveryKey(b.cfg.Layout, next) }
	must.Get(New(b.cfg).Write(t.Context(), &after))(t)
	opens := func(key []byte, archive bytes.Buffer) bool {
		ids := must.Get(backup.ParseIdentities(bytes.ReplaceAll(key, []byte("\n"), []byte("\r\n"))))(t)
		r, err := backup.NewReader(&archive, ids...)
		if err == nil {
			r.Close()
		}
		return err == nil
	}
	if got := []bool{opens(old, before), opens(old, after), opens(next, before), opens(next, after)}; !slices.Equal(got, []bool{true, false, true, true}) {
		t.Errorf("the old key opens the old and the new backup, and the new key does: %v", got)
	}
	if key, err := KeepRecoveryKey(t.Context(), b.cfg.Ledger, b.cfg.Layout); err != nil || !bytes.Equal(key, next) {
		t.Errorf("the old key in etcd has replaced the new one: %v", err)
	}
	err := errors.Join(b.cfg.Ledger.Update(t.Context(), func(s *ledger.State) { s.KeyTaken = time.Now() }), b.cfg.Ledger.ReplaceRecoveryKey(t.Context(), next))
	key, err2 := KeepRecoveryKey(t.Context(), b.cfg.Ledger, layout.Layout{Root: t.TempDir()})
	state, err3 := b.cfg.Ledger.State(t.Context())
	if err := errors.Join(err, err2, err3); err != nil || !bytes.Equal(key, next) || !state.KeyTaken.IsZero() {
		t.Errorf("a new master gets the old key, or nobody is told to save the new one: %v", err)
	}
}

func TestAllMastersGetTheKeysThatARestoreHasAdded(t *testing.T) {
	b := newBench(t)
	key := must.Get(KeepRecoveryKey(t.Context(), b.cfg.Ledger, b.cfg.Layout))(t)
	other := layout.Layout{Root: t.TempDir()}
	for _, l := range []layout.Layout{other, b.cfg.Layout} {
		key = backup.WithFormerKeys(key, must.Get(backup.NewRecoveryKey("prod"))(t))
		must.Do(t, WriteRecoveryKey(l, key))
		must.Get(KeepRecoveryKey(t.Context(), b.cfg.Ledger, l))(t)
	}
	for _, l := range []layout.Layout{other, {Root: t.TempDir()}} {
		if !bytes.Equal(must.Get(KeepRecoveryKey(t.Context(), b.cfg.Ledger, l))(t), key) {
			t.Error("a master lacks a key")
		}
	}
}

func TestNoReplacedRecoveryKeyIsLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // all in the same second
		l := layout.Layout{Root: t.TempDir()}
		for range 3 {
			must.Do(t, WriteRecoveryKey(l, must.Get(backup.NewRecoveryKey("prod"))(t)))
		}
		if kept := must.Get(filepath.Glob(filepath.Join(l.PKI(), pki.RecoveryKeyFile) + ".before-*"))(t); len(kept) != 2 {
			t.Errorf("kept %q, want the first two keys", kept)
		}
	})
}
