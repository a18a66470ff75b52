package systemd

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/hactl/hactl/test/must"
)

// Auditors want unit files that only root can read. An administrator who changes the mode does
// not have to repeat it.
func TestAClosedUnitFileStaysClosed(t *testing.T) {
	path := filepath.Join(t.TempDir(), "x.service")
	for _, c := range []struct{ chmod, want os.FileMode }{{0, 0o644}, {0o600, 0o600}, {0o640, 0o640}, {0o777, 0o644}, {0o400, 0o600}} {
		if c.chmod != 0 {
			must.Do(t, os.Chmod(path, c.chmod))
		}
		must.Do(t, WriteUnit(path, []byte("[Service]\n")))
		if fi, err := os.Stat(path); err != nil || fi.Mode().Perm() != c.want {
			t.Errorf("after chmod %o: %v, want %o", c.chmod, fi.Mode().Perm(), c.want)
		}
	}
}

func TestSomebodyElsesUnitIsKept(t *testing.T) {
	const theirs = "[Service]\nExecStart=/usr/local/bin/kube-apiserver\n"
	dir := t.TempDir()
	path := filepath.Join(dir, "kube-apiserver.service")
	for _, text := range []string{theirs, "# " + rendered + " 1", "# " + rendered + " 2"} {
		must.Do(t, WriteUnit(path, []byte(text)))
	}
	kept, err := os.ReadFile(path + ".before-hactl")
	if all, _ := os.ReadDir(dir); err != nil || string(kept) != theirs || len(all) != 2 {
		t.Errorf("kept %q among %v: %v", kept, all, err)
	}
}
