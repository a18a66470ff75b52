package binaries

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// wants checks that the output has all of subs.
func wants(t *testing.T, out fmt.Stringer, subs ...string) {
	t.Helper()
	for _, sub := range subs {
		if !strings.Contains(out.String(), sub) {
			t.Errorf("no %q in:\n%s", sub, out)
		}
	}
}

// newStore returns a Store, and its stderr.
func newStore(cfg Config) (*Store, *strings.Builder) {
	out := &strings.Builder{}
	cfg.Stderr = out
	return New(cfg), out
}

func write(t *testing.T, path, content string, perm os.FileMode) {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(content), perm); err != nil {
		t.Fatal(err)
	}
	if err := os.Chmod(path, perm); err != nil {
		t.Fatal(err)
	}
}

func script(said string) string { return "#!/bin/sh\necho '" + said + "'\n" }
