package binaries

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
)

// screen is a stderr that a test can read while others write.
type screen struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (s *screen) Write(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.b.Write(p)
}

func (s *screen) String() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.b.String()
}

// wants returns an error unless the screen shows all of subs.
func (s *screen) wants(subs ...string) error {
	for _, sub := range subs {
		if got := s.String(); !strings.Contains(got, sub) {
			return fmt.Errorf("no %q in:\n%s", sub, got)
		}
	}
	return nil
}

func newStore(t *testing.T, cfg Config) (*Store, *screen) {
	t.Helper()
	out := &screen{}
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
