//go:build lab

package backups

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/hactl/hactl/internal/backup"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/test/must"
)

// If a share is read-only or not mounted, that is reported, and nothing is written to the disk
// below its mount point.
func TestAShareThatIsAway(t *testing.T) {
	share := filepath.Join(t.TempDir(), "back ups")
	place := func(memory string) backup.Target {
		t.Helper()
		return must.Get(backup.NewTarget("dir://"+share+"/größe", backup.Options{Memory: filepath.Join(filepath.Dir(share), memory)}))(t)
	}
	data := make([]byte, 136)
	must.Do(t, put(t.Context(), place("of another master"), 1, data)) // on the disk below
	must.Do(t, syscall.Mount("tmpfs", share, "tmpfs", 0, "size=1m"))
	mounted := true
	t.Cleanup(func() {
		if mounted {
			_ = syscall.Unmount(share, 0)
		}
	})
	p := place("folders.json")
	must.Do(t, put(t.Context(), p, 2, data))

	refused := func(what, hint string, code int) {
		t.Helper()
		var coded *exitcode.Error
		if err := put(t.Context(), p, 3, data); !errors.As(err, &coded) || coded.Code != code || !strings.Contains(coded.Hint, hint) {
			t.Errorf("%s: %v, %+v", what, err, coded)
		}
	}
	must.Do(t, syscall.Mount("", share, "", syscall.MS_REMOUNT|syscall.MS_RDONLY, ""))
	refused("read-only", "root can write to it", exitcode.Failed)
	must.Do(t, syscall.Mount("", share, "", syscall.MS_REMOUNT, ""))
	if err := put(t.Context(), p, 3, make([]byte, 2<<20)); !errors.Is(err, backup.ErrFull) {
		t.Errorf("larger than the share: %v", err)
	}
	if all, err := p.List(t.Context()); err != nil || len(all) != 1 || all[0].Name != name(2) {
		t.Errorf("on the share: %+v, %v", all, err)
	}
	must.Do(t, syscall.Unmount(share, 0))
	mounted = false
	refused("away", "mount "+share, exitcode.Refused)
	if files, err := os.ReadDir(filepath.Join(share, "größe")); err != nil || len(files) != 2 { // the first one and the marker
		t.Errorf("below the mount point: %v, %v", files, err)
	}
}
