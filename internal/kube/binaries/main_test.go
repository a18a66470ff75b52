package binaries

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hactl/hactl/test/must"
)

// wants checks that the output has all of subs.
func wants(t *testing.T, out fmt.Stringer, subs ...string) {
	t.Helper()
	must.Contain(t, out.String(), subs...)
}

// newStore returns a Store, and its stderr.
func newStore(cfg Config) (*Store, *strings.Builder) {
	out := &strings.Builder{}
	cfg.Stderr = out
	return New(cfg), out
}

func write(t *testing.T, path, content string, perm os.FileMode) {
	t.Helper()
	must.Do(t, os.MkdirAll(filepath.Dir(path), 0o755))
	must.Do(t, os.WriteFile(path, []byte(content), perm))
	must.Do(t, os.Chmod(path, perm))
}

func script(said string) string { return "#!/bin/sh\necho '" + said + "'\n" }
