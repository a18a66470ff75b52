package session

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/drill"
	"github.com/hactl/hactl/test/must"
)

func TestAReportOnlyDestroysAReport(t *testing.T) {
	dir := t.TempDir()
	d := session{Options: Options{ReportFile: filepath.Join(dir, "cluster.yaml"), Progress: io.Discard}}
	must.Do(t, os.WriteFile(d.ReportFile, []byte("name: prod\n"), 0o600))
	for _, name := range []string{"first", "second"} {
		must.Do(t, d.writePage([]*drill.Report{{Drill: name, Clients: []drill.ClientResult{{}}}}, name))
	}
	if page, err := os.ReadFile(d.ReportFile); !strings.Contains(string(page), "<title>second") {
		t.Errorf("the report is %q: %v", page, err)
	}
	copies := atomicfile.Copies(dir)
	if len(copies) != 1 {
		t.Fatalf("the copies are %q, want one", copies)
	}
	if kept, err := os.ReadFile(copies[0]); string(kept) != "name: prod\n" {
		t.Errorf("the copy is %q: %v", kept, err)
	}
}
