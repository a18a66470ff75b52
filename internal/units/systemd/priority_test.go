package systemd

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/hactl/hactl/test/must"
)

func TestPriority(t *testing.T) {
	dir := t.TempDir()
	set := func(p Priority, want ...string) {
		t.Helper()
		var moved []string
		if _, err := p.install(dir, func(service string) error { moved = append(moved, service); return nil }); err != nil || !slices.Equal(moved, want) {
			t.Fatalf("%v: moved %v, %v; want %v", p, moved, err, want)
		}
	}
	both := []string{"hactl-etcd.service", "podmaster@kube-scheduler.service"}
	set(Priority{})
	// A service whose restart cannot be recorded is not moved, so that the next run records it.
	full := errors.New("no space left")
	if _, err := (Priority{both, 1 << 30, 2}).install(dir, func(string) error { return full }); !errors.Is(err, full) {
		t.Fatal(err)
	}
	set(Priority{both, 1 << 30, 2}, both...)
	for cores, weight := range map[int]string{1: "200", 2: "200", 4: "400", 64: "1000"} {
		set(Priority{both, 2 << 30, cores}) // the slice changes without a restart
		text, _ := os.ReadFile(filepath.Join(dir, "hactl.slice.d", priorityFile))
		if !strings.HasSuffix(string(text), "CPUWeight="+weight+"\nIOWeight=1000\nMemoryMin=2147483648\n") {
			t.Errorf("the slice with %d cores:\n%s", cores, text)
		}
	}
	own := filepath.Join(dir, both[0]+".d", "override.conf")
	must.Do(t, os.WriteFile(own, nil, 0o644))
	set(Priority{}, both...)
	if left, _ := filepath.Glob(filepath.Join(dir, "*", "*")); !slices.Equal(left, []string{own}) {
		t.Errorf("left: %v", left)
	}
}
