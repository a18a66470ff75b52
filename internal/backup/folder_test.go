package backup

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/hactl/hactl/test/must"
)

func TestAFolderOnAShareThatIsAway(t *testing.T) {
	path := filepath.Join(t.TempDir(), "share")
	target := must.Get(NewTarget("dir://"+path, Options{Memory: filepath.Join(t.TempDir(), "memory")}))(t)
	f := target.Folder("changes")
	must.Do(t, errors.Join(f.Put(t.Context(), "1", nil), os.Rename(path, path+".away"), os.Mkdir(path, 0o700)))
	if err := f.Put(t.Context(), "2", nil); !errors.Is(err, ErrNotMounted) {
		t.Errorf("it writes to the mount point: %v", err)
	}
	if err := f.Names(t.Context(), "", func(string) bool { return true }); !errors.Is(err, ErrNotMounted) {
		t.Errorf("it takes the mount point for an empty folder: %v", err)
	}
}

func TestFewInodes(t *testing.T) {
	for c, want := range map[[2]uint64]bool{{0, 0}: false, {200_000, 1_300_000}: true, {300_000, 1_300_000}: false, {1 << 30 / 20, 1 << 30}: true, {1 << 30 / 10, 1 << 30}: false} {
		if fewInodes(c[0], c[1]) != want {
			t.Errorf("%d of %d are free: want %v", c[0], c[1], want)
		}
	}
}
