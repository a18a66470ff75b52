// Package mutant takes a rule out of the product's source, and checks that a test notices.
package mutant

import (
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hactl/hactl/test/must"
)

// Mutant is the product with one rule taken out, and the test that must then fail.
type Mutant struct {
	file, right, wrong string
	pkg, test          string
}

// New returns the mutant that has the text wrong in place of right. file and pkg are relative to internal.
func New(file, right, wrong, pkg, test string) Mutant { return Mutant{file, right, wrong, pkg, test} }

// Set has mutants by the name of their fault.
type Set map[string]Mutant

// Fit checks that each mutant's text is in its file exactly once. It builds nothing.
func (s Set) Fit(t *testing.T) {
	for _, m := range s {
		m.source(t)
	}
}

// Catch builds each mutant in a subtest, and checks that its test fails.
func (s Set) Catch(t *testing.T) {
	for name, m := range s {
		t.Run(name, func(t *testing.T) {
			path, text := m.source(t)
			wrong, overlay := filepath.Join(t.TempDir(), "wrong.go"), filepath.Join(t.TempDir(), "overlay.json")
			replace, err := json.Marshal(map[string]any{"Replace": map[string]string{path: wrong}})
			must.Do(t, errors.Join(err, os.WriteFile(wrong, []byte(text), 0o644), os.WriteFile(overlay, replace, 0o644)))
			out, err := exec.CommandContext(t.Context(), "go", "test", "-vet=off", "-count=1", "-overlay", overlay, "-run", "^"+m.test+"$", internal(t, m.pkg)).CombinedOutput()
			if err == nil || !strings.Contains(string(out), "--- FAIL: "+m.test) {
				t.Errorf("it was not caught: %v\n%s", err, out)
			}
		})
	}
}

// source returns the path of the mutant's file, and its wrong text.
func (m Mutant) source(t *testing.T) (path, text string) {
	path = internal(t, m.file)
	data, err := os.ReadFile(path)
	if n := strings.Count(string(data), m.right); n != 1 {
		t.Errorf("%s has %q %d times, want once: %v", m.file, m.right, n, err)
	}
	return path, strings.Replace(string(data), m.right, m.wrong, 1)
}

// internal returns the absolute path of a name below internal, where the calling test must be.
func internal(t *testing.T, name string) string {
	dir, err := os.Getwd()
	at := strings.LastIndex(dir, "/internal/")
	if at < 0 {
		t.Fatalf("%q is not below internal: %v", dir, err)
	}
	return filepath.Join(dir[:at], "internal", name)
}
