package programs

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/hactl/hactl/test/must"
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

func env(kv ...string) func(string) string {
	return func(key string) string {
		for i := 0; i+1 < len(kv); i += 2 {
			if kv[i] == key {
				return kv[i+1]
			}
		}
		return ""
	}
}

func newStore(t *testing.T, cfg Config) (*Store, *screen) {
	t.Helper()
	out := &screen{}
	cfg.Progress.W, cfg.Progress.Name = out, "kubebin"
	if cfg.Cache == "" {
		cfg.Cache = filepath.Join(t.TempDir(), "cache")
	}
	if cfg.Getenv == nil {
		cfg.Getenv = env()
	}
	return must.Get(New(cfg))(t), out
}

func write(t *testing.T, path, content string, perm os.FileMode) {
	t.Helper()
	must.Do(t, os.MkdirAll(filepath.Dir(path), 0o755))
	must.Do(t, os.WriteFile(path, []byte(content), perm))
	must.Do(t, os.Chmod(path, perm))
}

// tiny is a set of two programs in a module without dependencies.
func tiny(t *testing.T) Set {
	t.Helper()
	dir := t.TempDir()
	write(t, filepath.Join(dir, "go.mod"), "module example.com/tiny\n\ngo 1.26.0\n", 0o644)
	for _, name := range []string{"one", "two"} {
		write(t, filepath.Join(dir, name, "main.go"), `package main

var version = "unset"

func main() { println("`+name+` version", version) }
`, 0o644)
	}
	return Set{
		Name: "tiny", Module: dir, Version: "v0.1.2", LDFlags: "-X main.version=v0.1.2",
		Programs: []Program{
			{Name: "first", Package: "./one", VersionArgs: []string{"--version"}},
			{Name: "second", Package: "example.com/tiny/two", VersionArgs: []string{"--version"}},
		},
	}
}

// leftovers returns an error if a directory of the cache with the set's name contains anything
// incomplete.
func leftovers(cache, name string) error {
	found, err := filepath.Glob(filepath.Join(cache, name, "*")) // also those that begin with a dot
	if err != nil {
		return err
	}
	if len(found) > 0 {
		return fmt.Errorf("left behind: %q", found)
	}
	return nil
}
