package hosts

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/hactl/hactl/test/hosts/internal/labdir"
)

func TestAUnitsUsageIncludesTheGroupsBelowIt(t *testing.T) {
	root := t.TempDir()
	const ended = "99999999"
	for group, pids := range map[string]string{"": "", "a.slice": "", "a.slice/b.service": ended, "a.slice/b.service/pod": fmt.Sprint(os.Getpid())} {
		dir := filepath.Join(root, group)
		if err := errors.Join(os.MkdirAll(dir, 0o755),
			os.WriteFile(filepath.Join(dir, "cpu.stat"), []byte("usage_usec 2000\nuser_usec 1\n"), 0o644),
			os.WriteFile(filepath.Join(dir, "cgroup.procs"), []byte(pids), 0o644)); err != nil {
			t.Fatal(err)
		}
	}
	units := map[string]Usage{}
	total, err := groupUsage(labdir.Cgroup(root), units)
	if err != nil || total.CPU != 2*time.Millisecond || total.Memory == 0 || len(units) != 1 || units["b.service"] != total {
		t.Errorf("total %+v, units %+v, error %v", total, units, err)
	}
}
