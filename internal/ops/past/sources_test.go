package past

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime/debug"
	"strings"
	"testing"

	"github.com/prometheus/procfs"

	"github.com/hactl/hactl/internal/backup"
	"github.com/hactl/hactl/internal/backup/chain"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/kube/stored"
	"github.com/hactl/hactl/test/must"
)

// shelf is a directory with backups, on a machine that is in no cluster.
type shelf struct {
	Config
	t   testing.TB
	dir string
	key []byte
}

func newShelf(t testing.TB) shelf {
	s := shelf{t: t, dir: t.TempDir()}
	s.Config = Config{Layout: layout.Layout{Root: t.TempDir()}, From: "dir://" + s.dir, Identity: filepath.Join(t.TempDir(), "key"), Scratch: t.TempDir(), Progress: io.Discard}
	var err error
	if s.key, err = backup.NewRecoveryKey("prod"); errors.Join(err, os.WriteFile(s.Identity, s.key, 0o600)) != nil {
		t.Fatal("no key", err)
	}
	return s
}

// save stores a database as a backup, and returns its path.
func (s shelf) save(cluster, id, database string, revision int64) string {
	m := backup.Manifest{Cluster: cluster, ID: id, Made: minute(revision), Revision: revision}
	path := filepath.Join(s.dir, m.Name())
	to := must.Get(backup.Recipients(s.key, nil))(s.t)
	in, out := must.Get(os.Open(database))(s.t), must.Get(os.Create(path))(s.t)
	fi := must.Get(in.Stat())(s.t)
	_, err := backup.Write(out, to, backup.Content{Manifest: m, Files: filesWith("a"), Snapshot: func(begin func(int64) (io.Writer, error)) (string, error) {
		w, err := begin(fi.Size())
		hash := sha256.New()
		if err == nil {
			_, err = io.Copy(io.MultiWriter(w, hash), in)
		}
		return hex.EncodeToString(hash.Sum(nil)), err
	}})
	must.Do(s.t, errors.Join(err, in.Close(), out.Close()))
	return path
}

func (s shelf) get(revision int64) string {
	a, err := Open(s.t.Context(), s.Config)
	if err != nil {
		return err.Error()
	}
	defer a.Close()
	object, _, err := a.Get(s.t.Context(), stored.Selector{Type: "cm", Name: "settings"}, chain.Moment{Revision: revision}, false)
	return fmt.Sprint(object["data"], err)
}

func TestBackupsNeedNoCluster(t *testing.T) {
	s := newShelf(t)
	want := func(got, want string) {
		t.Helper()
		if !strings.Contains(got, want) {
			t.Errorf("got %s, want %s", got, want)
		}
	}
	want(s.get(0), "no such backup")
	older := s.save("prod", "0000000a", shop.database(t, 3, 3), 3)
	s.save("prod", "0000000a", shop.database(t, 6, 6), 6)
	want(s.get(5), "colour:red")
	want(s.get(0), "colour:green")

	one := s
	one.From = older
	want(one.get(0), "colour:red")
	one.Identity = newShelf(t).Identity
	want(one.get(0), backup.ErrKey.Error())

	s.save("test", "0000000b", shop.database(t, 7, 7), 7)
	want(s.get(0), "two clusters")
}

// BenchmarkLargeBackup finds a namespace that fills a backup of 800 MiB, and reports the most memory that this takes.
func BenchmarkLargeBackup(b *testing.B) {
	all, value := story{shop[0]}, object("ConfigMap", "c", "", `, "data": {"a": "`+strings.Repeat("x", 7500)+`"}`)
	for i := range 100_000 {
		all = append(all, write{fmt.Sprint("configmaps/shop/", i), value})
	}
	s := newShelf(b)
	database := all.database(b, 0, int64(len(all)))
	s.From = s.save("prod", "0000000a", database, int64(len(all)))
	debug.FreeOSMemory()
	fi, err := os.Stat(database)
	must.Do(b, errors.Join(err, os.WriteFile("/proc/self/clear_refs", []byte("5"), 0))) // resets the peak
	for b.Loop() {
		a := must.Get(Open(b.Context(), s.Config))(b)
		if found, err := a.BeforeDeletion(b.Context(), stored.Selector{Type: "ns", Name: "shop"}, ""); err != nil || len(found.State) != len(all) {
			b.Fatal(err)
		}
		a.Close()
	}
	self := must.Get(procfs.Self())(b)
	status := must.Get(self.NewStatus())(b)
	b.ReportMetric(float64(fi.Size()>>20), "database-MiB")
	b.ReportMetric(float64(status.VmHWM>>20), "peak-MiB")
}
