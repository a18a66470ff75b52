package backup

import (
	"bytes"
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"testing/iotest"
	"time"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/test/must"
)

func place(t *testing.T, directory, memory string) Target {
	t.Helper()
	return must.Get(NewTarget("dir://"+directory, Options{Memory: memory}))(t)
}

func nameAt(n int) string {
	return Manifest{Cluster: "prod", ID: "1a2b3c4d", Made: made.Add(time.Duration(n) * time.Hour), Revision: int64(100 + n)}.Name()
}

// conform tests the behaviour that all kinds of places have in common.
func conform(t *testing.T, p Target) {
	t.Helper()
	ctx := t.Context()
	data := blob(1, 2*sizeUnit+sizeRemainder)
	if all, err := p.List(ctx); err != nil || len(all) != 0 {
		t.Fatalf("a new place has %v, %v", all, err)
	}
	for _, n := range []int{1, 3, 2} {
		must.Do(t, p.Put(ctx, nameAt(n), bytes.NewReader(data), int64(len(data))))
	}
	// An interrupted or cancelled write leaves nothing that looks like a backup.
	if err := p.Put(ctx, nameAt(4), readerAt{iotest.ErrReader(io.ErrClosedPipe)}, int64(len(data))); err == nil {
		t.Error("a source that cannot be read was stored")
	}
	gone, cancel := context.WithCancel(ctx)
	cancel()
	if err := p.Put(gone, nameAt(5), bytes.NewReader(data), int64(len(data))); !errors.Is(err, context.Canceled) {
		t.Errorf("a cancelled one: %v", err)
	}
	all, err := p.List(ctx)
	if err != nil || len(all) != 3 || all[0].Name != nameAt(3) || all[2].Revision != 101 || !all[0].Whole || all[0].Size != int64(len(data)) {
		t.Fatalf("listed %+v, %v", all, err)
	}
	r := must.Get(p.Open(ctx, nameAt(2)))(t)
	if got, err := io.ReadAll(r); err != nil || !bytes.Equal(got, data) || r.Close() != nil {
		t.Errorf("read %d bytes, %v", len(got), err)
	}
	if _, err := p.Open(ctx, nameAt(9)); !errors.Is(err, ErrNotFound) {
		t.Errorf("one that is not there: %v", err)
	}
	for range 2 {
		if err := p.Delete(ctx, nameAt(2)); err != nil {
			t.Error(err)
		}
	}
	if e, err := Newest(ctx, p); err != nil || e.Name != nameAt(3) {
		t.Errorf("the newest is %+v, %v", e, err)
	}
}

type readerAt struct{ io.Reader }

func (r readerAt) ReadAt(p []byte, _ int64) (int, error) { return r.Read(p) }

func TestFolder(t *testing.T) {
	directory := filepath.Join(t.TempDir(), "with space, größe")
	conform(t, place(t, directory, ""))
	files, err := os.ReadDir(directory)
	if err != nil || len(files) != 3 { // two backups and the marker
		t.Errorf("in the folder: %v, %v", files, err)
	}
	for _, f := range files {
		if fi, err := f.Info(); err != nil || fi.Mode().Perm() != 0o600 {
			t.Errorf("%s: %v", f.Name(), fi.Mode())
		}
	}
}

// A place may also contain another cluster's backups, and those from before a restore.
func TestChoose(t *testing.T) {
	entry := func(cluster, id string, hour, revision int) Entry {
		e, ok := ParseName(Manifest{Cluster: cluster, ID: id, Made: made.Add(time.Duration(hour) * time.Hour), Revision: int64(revision)}.Name(), sizeRemainder)
		if !ok {
			t.Fatal(cluster)
		}
		return e
	}
	old := []Entry{entry("prod", "aaaaaaaa", 1, 100), entry("prod", "aaaaaaaa", 2, 200)}
	restored := append(old[:2:2], entry("prod", "bbbbbbbb", 5, 9000), entry("prod", "bbbbbbbb", 6, 9100))
	for name, c := range map[string]struct {
		all  []Entry
		want int64
	}{
		"one cluster": {old, 200}, "a restored one": {restored, 9100},
		"a copy beside it": {append(restored[:4:4], entry("prod", "aaaaaaaa", 7, 300)), 0},
		"another cluster":  {append(old[:2:2], entry("test", "cccccccc", 0, 5)), 0},
	} {
		if e, err := Choose(c.all); e.Revision != c.want || c.want == 0 && exitcode.Of(err) != exitcode.Refused {
			t.Errorf("%s: %+v, %v", name, e, err)
		}
	}
}

// Files of a killed program are removed after an hour, and no others.
func TestLeftoversGo(t *testing.T) {
	directory := t.TempDir()
	old, fresh, foreign := filepath.Join(directory, "."+nameAt(1)+".tmp-1"), filepath.Join(directory, "."+nameAt(1)+".tmp-2"), filepath.Join(directory, ".tmp-3")
	for _, f := range []string{old, fresh, foreign} {
		must.Do(t, os.WriteFile(f, nil, 0o600))
	}
	for _, f := range []string{old, foreign} {
		must.Do(t, os.Chtimes(f, time.Time{}, time.Now().Add(-2*time.Hour)))
	}
	must.Do(t, place(t, directory, "").Put(t.Context(), nameAt(2), strings.NewReader("x"), 1))
	for f, want := range map[string]bool{old: false, fresh: true, foreign: true} {
		if _, err := os.Stat(f); (err == nil) != want {
			t.Errorf("%s is there: %v, want %v", filepath.Base(f), err == nil, want)
		}
	}
}

// If a share is no longer mounted, its empty directory must not be filled.
func TestAFolderThatIsNotMounted(t *testing.T) {
	root := t.TempDir()
	directory, memory := filepath.Join(root, "share"), filepath.Join(root, "state", "folders.json")
	p := place(t, directory, memory)
	put := func() error { return p.Put(t.Context(), nameAt(1), strings.NewReader("x"), 1) }
	must.Do(t, put())
	must.Do(t, errors.Join(os.Rename(directory, directory+".away"), os.Mkdir(directory, 0o700)))
	if err := put(); !errors.Is(err, ErrNotMounted) || exitcode.Of(err) != exitcode.Refused {
		t.Errorf("stored in what is below the mount point: %v", err)
	}
	if _, err := p.List(t.Context()); !errors.Is(err, ErrNotMounted) {
		t.Errorf("listed what is below the mount point: %v", err)
	}
	if files, err := os.ReadDir(directory); err != nil || len(files) > 0 {
		t.Errorf("something was written: %v, %v", files, err)
	}
	// The solution that the hint suggests.
	must.Do(t, os.WriteFile(filepath.Join(directory, marker), nil, 0o600))
	if err := put(); err != nil {
		t.Error(err)
	}
}

// The marker may also exist below a mount point, if backups were once written there while nothing
// was mounted.
func TestAFolderBelowItsMountPoint(t *testing.T) {
	root := t.TempDir()
	directory, memory := filepath.Join(root, "share"), filepath.Join(root, "folders.json")
	p := place(t, directory, memory)
	put := func() error { return p.Put(t.Context(), nameAt(1), strings.NewReader("x"), 1) }
	for text, ok := range map[string]bool{
		`["` + directory + `"]`:                     true, // from an earlier release
		`{"` + directory + `":"/"}`:                 true, // it is now a separate file system
		`{"` + directory + `":"` + directory + `"}`: false,
		`{"` + directory:                            true,
	} {
		must.Do(t, errors.Join(os.MkdirAll(directory, 0o700), os.WriteFile(filepath.Join(directory, marker), nil, 0o600), os.WriteFile(memory, []byte(text), 0o600)))
		if err := put(); (err == nil) != ok || !ok && (!errors.Is(err, ErrNotMounted) || !strings.Contains(exitcode.HintOf(err), "mount "+directory)) {
			t.Errorf("remembered %s: %v", text, err)
		}
	}
}

// The space that must remain free on a disk shared with etcd.
func TestReserved(t *testing.T) {
	const gib = 1 << 30
	for _, c := range []struct{ total, percent, want int64 }{{25 * gib, 10, 25 * gib / 10}, {25 * gib, 4, gib}, {250 * gib, 10, 10 * gib}} {
		if got := reserved(c.total, c.percent); got != c.want {
			t.Errorf("%+v: %d", c, got)
		}
	}
}

func TestUnmounted(t *testing.T) {
	const fstab = "# comment /mnt/x nfs\nUUID=1 / ext4 defaults 0 1\nnas:/b /mnt/back\\040up nfs defaults 0 0\nUUID=2 none swap sw\nx /mnt ext4\n\n"
	const mounts = "22 1 8:1 / / rw - ext4 /dev/sda1 rw\n30 22 0:5 / /mnt rw - ext4 x rw\n"
	for path, want := range map[string]string{
		"/var/backups/hactl": "", "/mnt/other": "", "/mnt/back up/hactl": "/mnt/back up", "/mnt/back up": "/mnt/back up", "/mnt/back upper": "",
	} {
		if got := unmounted(path, fstab, mounts); got != want {
			t.Errorf("%s: %q, want %q", path, got, want)
		}
	}
	if got := unmounted("/mnt/back up/x", fstab, mounts+"31 30 0:6 / /mnt/back\\040up rw - nfs nas:/b rw\n"); got != "" {
		t.Errorf("mounted, and yet %q", got)
	}
}

// Errors of the disk come with a hint.
func TestFolderRefuses(t *testing.T) {
	directory := t.TempDir()
	d := place(t, directory, "").(*dir)
	for cause, hint := range map[error]string{
		syscall.EROFS: "root can write to it", syscall.EACCES: "root can write to it", syscall.ENOSPC: "etcd.backup.keep", syscall.EDQUOT: "etcd.backup.keep", syscall.EIO: "ls -ld",
	} {
		err := d.explain(&fs.PathError{Op: "write", Path: directory, Err: cause})
		if !errors.Is(err, cause) || !strings.Contains(exitcode.HintOf(err), hint) || !strings.Contains(err.Error(), directory) {
			t.Errorf("%v: %v; want a hint with %q", cause, err, hint)
		}
	}
}

func TestBadPlaces(t *testing.T) {
	for _, url := range []string{"", "/var/x", "dir://var/x", "ftp://x/y", "s3:///x", "dir:", "s3://%zz", "dir:///a#b", "dir:///a?b"} {
		if _, err := NewTarget(url, Options{}); exitcode.Of(err) != exitcode.Usage {
			t.Errorf("%q: %v", url, err)
		}
	}
	file := fileWith(t, "")
	if err := place(t, file+"/below", "").Put(t.Context(), nameAt(1), strings.NewReader("x"), 1); err == nil || !strings.Contains(err.Error(), file) {
		t.Errorf("below a file: %v", err)
	}
	for text, want := range map[string]string{
		"": "aws_access_key_id", "[default]\naws_access_key_id = x\n": "needs both", "\xff\xfe[\x00": "UTF-8",
	} {
		if _, err := NewTarget("s3://b", Options{S3: S3{Endpoint: "https://127.0.0.1:1", CredentialsFile: fileWith(t, text)}}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("keys in %q: %v", text, err)
		}
	}
}

func TestNames(t *testing.T) {
	e, ok := ParseName(nameAt(1), 648)
	if !ok || e.Cluster != "prod" || e.ID != "1a2b3c4d" || !e.Made.Equal(made.Add(time.Hour)) || e.Revision != 101 || !e.Whole {
		t.Errorf("%+v, %v", e, ok)
	}
	for _, name := range []string{"", "x", "." + nameAt(1) + ".tmp-1", nameAt(1) + ".gz", strings.Replace(nameAt(1), "2026", "2099x", 1), strings.Replace(nameAt(1), "1218", "1399", 1)} {
		if _, ok := ParseName(name, 648); ok {
			t.Errorf("%q was taken for a backup", name)
		}
	}
}

// Ten thousand backups in one directory are not a problem.
func TestManyBackups(t *testing.T) {
	directory := t.TempDir()
	for i := range 10_000 {
		must.Do(t, os.WriteFile(filepath.Join(directory, nameAt(i)), nil, 0o600))
	}
	all, err := place(t, directory, "").List(t.Context())
	if err != nil || len(all) != 10_000 || all[0].Name != nameAt(9_999) {
		t.Errorf("%d listed, %v", len(all), err)
	}
	if _, err := Newest(t.Context(), place(t, directory, "")); !errors.Is(err, ErrNotFound) {
		t.Errorf("all are empty, and the newest is there: %v", err)
	}
}
