package artifacts

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/hactl/hactl/test/must"
)

// With kubernetes.binDir: /opt, the store is /opt/hactl, which has other uses.
func TestForgetRemovesOnlyStoredVersions(t *testing.T) {
	s := HactlStoreIn(t.TempDir())
	files := map[string]bool{"v0.1.0/hactl": false, "v0.1.0/podmaster": false, "v0.1.0/hactl.deb": false, "v0.2.0/hactl": true, "v0.0.9/notes": true, "bin/hactl": true, "README": true}
	for name := range files {
		write(t, filepath.Join(s.Dir, name), "")
	}
	must.Do(t, s.Forget("v0.2.0"))
	files["v0.1.0"] = false
	for name, stays := range files {
		if _, err := os.Stat(filepath.Join(s.Dir, name)); (err == nil) != stays {
			t.Errorf("%s exists: %v", name, !stays)
		}
	}
}
