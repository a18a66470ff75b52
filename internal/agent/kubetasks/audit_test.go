package kubetasks

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"github.com/hactl/hactl/internal/base/ondisk"
	"github.com/hactl/hactl/test/must"
)

func TestAuditLogsStopGrowingOnAShortDisk(t *testing.T) {
	a := AuditLimit{Dir: t.TempDir(), Logger: slog.New(slog.DiscardHandler)}
	write := func(name string) string {
		path := filepath.Join(a.Dir, name)
		must.Do(t, os.WriteFile(path, nil, 0o600))
		return path
	}
	others := []string{write("audit.log"), write("audit-2020-evidence.log")}
	kept := 0
	for day, c := range []struct {
		short bool
		want  int
	}{{true, 1}, {true, 1}, {false, 2}, {false, 3}, {true, 3}, {true, 3}, {false, 4}} {
		newest := write(fmt.Sprintf("audit-2026-01-1%dT15-04-05.000.log", day))
		var err error
		kept, err = a.trim(kept, c.short)
		if err != nil || len(a.rotated()) != c.want || !ondisk.Exists(newest) {
			t.Fatalf("day %d: %v, %v", day, a.rotated(), err)
		}
	}
	for _, path := range others {
		if !ondisk.Exists(path) {
			t.Errorf("%s is gone", path)
		}
	}
}
