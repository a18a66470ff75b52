package converge

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/test/must"
)

func TestAReplacedConfigurationIsKept(t *testing.T) {
	var said strings.Builder
	r, dir := New(Config{Progress: &said}), t.TempDir()
	from, to := filepath.Join(dir, "given.yaml"), filepath.Join(dir, "cluster.yaml")
	for _, text := range []string{"first", "first", "second"} {
		must.Do(t, os.WriteFile(from, []byte(text), 0o600))
		must.Do(t, r.installFile(from, to))
	}
	copies := atomicfile.Copies(dir)
	if len(copies) != 1 || strings.Count(said.String(), copies[0]) != 1 {
		t.Fatalf("copies %v; it said %q", copies, said.String())
	}
	if text, err := os.ReadFile(copies[0]); err != nil || string(text) != "first" {
		t.Errorf("%q, %v", text, err)
	}
}
