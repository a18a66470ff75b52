package job

import (
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/test/must"
)

const mib = 1 << 20

// A test restore leaves most of the memory to etcd and the API server.
func TestFitsIntoMemory(t *testing.T) {
	for _, c := range []struct {
		what            string
		size, available int64
		want            bool
	}{
		{"a usual cluster", 200 * mib, 5 << 30, true},
		{"its log alone needs too much", 0, 500 * mib, false},
		{"an empty one", 0, 512 * mib, true},
		{"just a quarter, with the log", 128 * mib, 1 << 30, true},
		{"a little more", 128*mib + 1, 1 << 30, false},
		{"a large database", 3 << 30, 8 << 30, false},
		{"a limit that is exceeded", 0, -1, false},
	} {
		if got := fitsIntoMemory(c.size, c.available); got != c.want {
			t.Errorf("%s: %v, want %v", c.what, got, c.want)
		}
	}
}

// Only a file system in memory is used instead of the directory.
func TestFolderFor(t *testing.T) {
	s := Scratch{Dir: t.TempDir(), Memory: "/proc"}
	for _, memory := range []string{"", "/proc", "/proc/nowhere"} {
		s.Memory = memory
		if got, err := s.dirFor(0); err != nil || got != s.Dir {
			t.Errorf("with %q: %s, %v", memory, got, err)
		}
	}
}

func TestAvailableMemory(t *testing.T) {
	const unlimited = "max"
	for _, c := range []struct {
		what             string
		high, most, used string // of the group above this process's
		want             int64
	}{
		{"without limits", unlimited, unlimited, "7", 1000 * 1024},
		{"with a limit", unlimited, "5000", "2000", 3000},
		{"slowed down from", "4000", "5000", "2000", 2000},
		{"with a limit that is larger than the machine", unlimited, "5000000", "2000", 1000 * 1024},
		{"cgroup v1", "", "", "", 1000 * 1024},
	} {
		proc, groups := t.TempDir(), t.TempDir()
		write := func(path, text string) {
			t.Helper()
			must.Do(t, atomicfile.MkdirWrite(path, []byte(text+"\n"), 0o644, 0o755))
		}
		write(proc+"/meminfo", "MemTotal: 4000 kB\nMemAvailable: 1000 kB")
		write(proc+"/42/cgroup", "3:memory:/other\n0::/a.slice/b.service")
		must.Do(t, os.Symlink("42", proc+"/self"))
		if c.used != "" {
			for name, text := range map[string]string{"high": c.high, "max": c.most, "current": c.used} {
				write(fmt.Sprintf("%s/a.slice/memory.%s", groups, name), text)
				write(fmt.Sprintf("%s/other/memory.%s", groups, name), "0")
			}
		}
		if got, err := availableMemory(proc, groups); err != nil || got != c.want {
			t.Errorf("%s: %d, %v, want %d", c.what, got, err, c.want)
		}
	}
}

// A test restore that has time is hardly noticed, and ends all the same when its time is over.
func TestPauses(t *testing.T) {
	p := newPacer(t.Context(), time.Minute)
	for _, c := range []struct{ left, work, want time.Duration }{
		{time.Second, time.Millisecond, 199 * time.Millisecond},
		{time.Second, 50 * time.Millisecond, time.Second},
		{time.Second, time.Second, 7 * time.Second},
		{0, time.Millisecond, 7 * time.Millisecond},
	} {
		if got := p.pause(p.calmUntil.Add(-c.left), c.work); got != c.want {
			t.Errorf("%v before the end, after work of %v: %v, want %v", c.left, c.work, got, c.want)
		}
	}
}
