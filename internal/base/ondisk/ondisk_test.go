package ondisk

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/hactl/hactl/test/must"
)

func TestALinkAndItsTarget(t *testing.T) {
	dir := t.TempDir()
	file, link := filepath.Join(dir, "file"), filepath.Join(dir, "link")
	must.Do(t, errors.Join(os.WriteFile(file, nil, 0o600), os.Symlink(file, link)))
	if !Exists(link) || !Same(file, link) || Same(file, dir) {
		t.Errorf("the link exists: %v, is the file: %v; the directory is the file: %v", Exists(link), Same(file, link), Same(file, dir))
	}
	if Remove(dir) == nil {
		t.Error("no error for a directory that is not empty")
	}
	if err := errors.Join(Remove(file), Remove(file)); err != nil || Exists(link) || Same(link, link) {
		t.Errorf("%v; without its target the link exists: %v, and is itself: %v", err, Exists(link), Same(link, link))
	}
}
