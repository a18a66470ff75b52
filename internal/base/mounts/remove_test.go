package mounts

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/hactl/hactl/test/mountstest"
	"github.com/hactl/hactl/test/must"
)

func TestRemovalEntersNoMountAndFollowsNoLink(t *testing.T) {
	if !mountstest.Inside(t) {
		return
	}
	dir := filepath.Join(t.TempDir(), "ours")
	own := mountstest.Volume(t, dir)
	share, backups, elsewhere := filepath.Join(dir, "a/share"), filepath.Join(dir, "b/backups"), t.TempDir()
	precious := []string{mountstest.Volume(t, share), filepath.Join(backups, "1"), filepath.Join(elsewhere, "1")}
	must.Do(t, errors.Join(
		os.MkdirAll(backups, 0o700), os.MkdirAll(filepath.Join(dir, "c/d"), 0o700), os.Symlink(elsewhere, filepath.Join(dir, "c/link")),
		os.WriteFile(precious[1], nil, 0o600), os.WriteFile(precious[2], nil, 0o600),
	))
	if kept, err := RemoveAll(dir); err != nil || !slices.Equal(kept, []string{dir}) {
		t.Errorf("RemoveAll of a mount point kept %v, %v", kept, err)
	}
	kept, err := Wipe(dir, backups)
	if slices.Sort(kept); err != nil || !slices.Equal(kept, []string{share, backups}) {
		t.Errorf("Wipe kept %v, %v", kept, err)
	}
	for _, file := range precious {
		if _, err := os.Stat(file); err != nil {
			t.Error(err)
		}
	}
	for _, path := range []string{own, filepath.Join(dir, "c")} {
		if _, err := os.Lstat(path); err == nil {
			t.Errorf("%s is left", path)
		}
	}
	if kept, err := RemoveAll(filepath.Join(dir, "c/d")); err != nil || kept != nil {
		t.Errorf("a path that does not exist: %v, %v", kept, err)
	}
}

func TestRemoveOwnLeavesWhatOthersHavePutThere(t *testing.T) {
	if !mountstest.Inside(t) {
		return
	}
	root, elsewhere := t.TempDir(), t.TempDir()
	at := func(name string) string { return filepath.Join(root, name) }
	mounted := mountstest.Volume(t, at("mount"))
	err := errors.Join(os.Mkdir(at("ours"), 0o700), os.Mkdir(at("shared"), 0o700), os.Symlink(elsewhere, at("link")))
	files := map[string]bool{at("ours/data"): false, at("shared/data"): false, at("shared/notes"): true, at("link/data"): true}
	for file := range files {
		err = errors.Join(err, os.WriteFile(file, nil, 0o600))
	}
	for _, dir := range []string{"ours", "shared", "link", "mount", "missing"} {
		err = errors.Join(err, RemoveOwn(at(dir), "data"))
	}
	must.Do(t, err)
	files[at("ours")] = false
	for file, stays := range files {
		if _, err := os.Stat(file); (err == nil) != stays {
			t.Errorf("%s exists: %v", file, !stays)
		}
	}
	if Remove(root) == nil {
		t.Error("Remove does not report the mount")
	}
	if _, err := os.Stat(mounted); err != nil {
		t.Error(err)
	}
}
