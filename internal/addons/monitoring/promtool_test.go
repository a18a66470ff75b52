//go:build prometheus

package monitoring

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/test/must"
)

// promtool accepts the files, and each alert fires during its fault and ends after it.
func TestPromtool(t *testing.T) {
	dir := t.TempDir()
	files := must.Get(Files(config.Default()))(t)
	for _, f := range append(files, File{CAFile, nil}, File{CertFile, nil}, File{KeyFile, nil}) {
		must.Do(t, os.WriteFile(filepath.Join(dir, f.Name), f.Text, 0o600))
	}
	for _, args := range [][]string{
		{"check", "config", "--syntax-only", filepath.Join(dir, ConfigFile)},
		{"check", "rules", "--lint-fatal", filepath.Join(dir, AlertsFile)},
		{"test", "rules", "testdata/alerts.test.yml"},
	} {
		if out, err := exec.Command("promtool", args...).CombinedOutput(); err != nil {
			t.Errorf("promtool %v: %v\n%s", args, err, out)
		}
	}
}
