package atomicfile

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/test/must"
)

func TestWriteReplacesAndSetsMode(t *testing.T) {
	path := filepath.Join(t.TempDir(), "key")
	for _, content := range []string{"first", "second, longer"} {
		must.Do(t, Write(path, []byte(content), 0o600))
		got, err := os.ReadFile(path)
		if err != nil || string(got) != content {
			t.Fatalf("got %q, %v; want %q", got, err, content)
		}
	}
	fi, err := os.Stat(path)
	if err != nil || fi.Mode().Perm() != 0o600 {
		t.Fatalf("mode %v, %v; want 0600", fi.Mode(), err)
	}
}

func TestFailedWriteKeepsTheOldAndLeavesNothing(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "target")
	// A directory that is not empty cannot be renamed over: the last step fails.
	must.Do(t, os.MkdirAll(filepath.Join(path, "occupied"), 0o755))
	err := Write(path, []byte("x"), 0o600)
	if err == nil || !strings.Contains(err.Error(), path) {
		t.Fatalf("err = %v, want one that names %s", err, path)
	}
	entries, _ := os.ReadDir(dir)
	if len(entries) != 1 {
		t.Errorf("left behind: %v", entries)
	}
}

func TestWriteNeedsTheFolder(t *testing.T) {
	path := filepath.Join(t.TempDir(), "no", "such", "f")
	if err := Write(path, nil, 0o600); err == nil {
		t.Fatal("no error for a missing folder")
	}
	must.Do(t, MkdirWrite(path, []byte("y"), 0o600, 0o700))
	fi, err := os.Stat(filepath.Dir(path))
	if err != nil || fi.Mode().Perm() != 0o700 {
		t.Fatalf("folder mode %v, %v; want 0700", fi.Mode(), err)
	}
}

// An interrupted write leaves a temporary file, which may contain a key. The next write of the same
// path removes it, but not the temporary files of other paths, nor one that may still be in use.
func TestWriteRemovesWhatEarlierOnesLeft(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "key")
	old := time.Now().Add(-2 * leftoverAge)
	for name, written := range map[string]time.Time{".key.tmp-1": old, ".key.tmp-2": time.Now(), ".other.tmp-1": old, "key.tmp-1": old} {
		file := filepath.Join(dir, name)
		must.Do(t, os.WriteFile(file, []byte("secret"), 0o600))
		must.Do(t, os.Chtimes(file, written, written))
	}
	if got, want := Leftovers(path), []string{filepath.Join(dir, ".key.tmp-1"), filepath.Join(dir, ".key.tmp-2")}; !slices.Equal(got, want) {
		t.Errorf("left behind: %v, want %v", got, want)
	}
	must.Do(t, Write(path, []byte("new"), 0o600))
	var names []string
	entries := must.Get(os.ReadDir(dir))(t)
	for _, e := range entries {
		names = append(names, e.Name())
	}
	if want := []string{".key.tmp-2", ".other.tmp-1", "key", "key.tmp-1"}; !slices.Equal(names, want) {
		t.Errorf("files %v, want %v", names, want)
	}
}

func TestRenameNoReplace(t *testing.T) {
	dir := t.TempDir()
	tmp, path := filepath.Join(dir, "tmp"), filepath.Join(dir, "name")
	for _, content := range []string{"first", "second"} {
		must.Do(t, os.WriteFile(tmp, []byte(content), 0o600))
		if err := RenameNoReplace(tmp, path); content == "first" && err != nil || content == "second" && !errors.Is(err, fs.ErrExist) {
			t.Errorf("the %s file: %v", content, err)
		}
	}
	if got, err := os.ReadFile(path); err != nil || string(got) != "first" {
		t.Errorf("%s contains %q, %v", path, got, err)
	}
	if _, err := os.Stat(tmp); err != nil {
		t.Errorf("the file that was not renamed: %v", err)
	}
}

func TestSetAsideRemovesPermissions(t *testing.T) {
	dir := t.TempDir()
	old, aside := filepath.Join(dir, "data"), filepath.Join(dir, "data.before")
	must.Do(t, errors.Join(os.Mkdir(old, 0o700), os.WriteFile(filepath.Join(old, "key"), []byte("x"), 0o600)))
	must.Do(t, MoveAside(old, aside))
	want := fs.FileMode(0o700) // so that an owner who is not root can still delete it
	if os.Geteuid() == 0 {
		want = 0
	}
	if fi, err := os.Stat(aside); err != nil || fi.Mode().Perm() != want {
		t.Errorf("%v, %v; want mode %v", fi, err, want)
	}
	if text, err := os.ReadFile(filepath.Join(aside, "key")); err != nil || string(text) != "x" {
		t.Errorf("its owner cannot read it: %q, %v", text, err)
	}
}
