package systemd

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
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
	if _, err := (Priority{both, 1 << 30, false}).install(dir, func(string) error { return full }); !errors.Is(err, full) {
		t.Fatal(err)
	}
	set(Priority{both, 1 << 30, false}, both...)
	if files, _ := filepath.Glob(filepath.Join(dir, "*", "*")); len(files) != 3 {
		t.Errorf("light services need no other weights: %v", files)
	}
	set(Priority{both, 2 << 30, true}) // the slices change without a restart
	for group, want := range map[string]string{"system.slice.d": "[Slice]\nCPUWeight=500\n", "init.scope.d": "[Scope]\nCPUWeight=500\n"} {
		if text, _ := os.ReadFile(filepath.Join(dir, group, priorityFile)); !strings.HasSuffix(string(text), want) {
			t.Errorf("%s:\n%s", group, text)
		}
	}
	if text, _ := os.ReadFile(filepath.Join(dir, "hactl.slice.d", priorityFile)); !strings.HasSuffix(string(text), "CPUWeight=1000\nIOWeight=1000\nMemoryMin=2147483648\n") {
		t.Errorf("the slice:\n%s", text)
	}
	own := filepath.Join(dir, both[0]+".d", "override.conf")
	if err := os.WriteFile(own, nil, 0o644); err != nil {
		t.Fatal(err)
	}
	set(Priority{}, both...)
	if left, _ := filepath.Glob(filepath.Join(dir, "*", "*")); !slices.Equal(left, []string{own}) {
		t.Errorf("left: %v", left)
	}
}
