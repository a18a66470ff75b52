package hosts

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/hactl/hactl/test/hosts/internal/labdir"
	"github.com/hactl/hactl/test/must"
)

// usageOf makes groups with these processes. Each group has used 2 ms.
func usageOf(t *testing.T, groups map[string]string) (total Usage, units map[string]Usage) {
	root := t.TempDir()
	for group, pids := range groups {
		dir := filepath.Join(root, group)
		must.Do(t, errors.Join(os.MkdirAll(dir, 0o755),
			os.WriteFile(filepath.Join(dir, "cpu.stat"), []byte("usage_usec 2000\nuser_usec 1\n"), 0o644),
			os.WriteFile(filepath.Join(dir, "cgroup.procs"), []byte(pids), 0o644)))
	}
	units = map[string]Usage{}
	return must.Get(groupUsage(labdir.Cgroup(root), units))(t), units
}

func TestAUnitsUsageIncludesTheGroupsBelowIt(t *testing.T) {
	const ended = "99999999"
	total, units := usageOf(t, map[string]string{"": "", "a.slice": "", "a.slice/b.service": ended, "a.slice/b.service/pod": fmt.Sprint(os.Getpid())})
	if total.CPU != 2*time.Millisecond || total.Memory == 0 || len(units) != 1 || units["b.service"] != total {
		t.Errorf("total %+v, units %+v", total, units)
	}
}

func TestPodsCountAsContainerd(t *testing.T) {
	total, units := usageOf(t, map[string]string{"": "", "a.slice": "", "a.slice/containerd.service": "", "kubepods": fmt.Sprint(os.Getpid())})
	if got := units["containerd.service"]; got.CPU != 4*time.Millisecond || got.Memory != total.Memory || len(units) != 1 {
		t.Errorf("total %+v, units %+v", total, units)
	}
}
