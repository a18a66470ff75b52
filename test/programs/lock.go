package programs

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/base/flock"
)

// lock takes the cache's build lock, and returns the func that releases it. While another process
// holds the lock, it waits, and says once which one. The kernel releases the lock of a process
// that dies.
func (s *Store) lock(ctx context.Context, what string) (unlock func(), err error) {
	path := filepath.Join(s.cfg.Cache, "build.lock")
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o644)
	if err != nil {
		return nil, fmt.Errorf("take the build lock: %w", err)
	}
	waiting := func() { s.cfg.Progress.Say("waiting for another build to end (%s has the lock %s)", owner(path), path) }
	if err := flock.Poll(ctx, f, 200*time.Millisecond, waiting); err != nil {
		f.Close()
		return nil, fmt.Errorf("wait for the build lock %s: %w", path, err)
	}
	// This is only information for people. A reader that is too early sees an older line or none,
	// which does no harm.
	line := fmt.Sprintf("pid %d, building %s", os.Getpid(), what)
	if err := errors.Join(f.Truncate(0), writeAt(f, line)); err != nil {
		f.Close()
		return nil, fmt.Errorf("write the build lock %s: %w", path, err)
	}
	return func() { f.Close() }, nil
}

func writeAt(f *os.File, line string) error {
	_, err := f.WriteAt([]byte(line+"\n"), 0)
	return err
}

func owner(path string) string {
	data, err := os.ReadFile(path)
	if err != nil || len(data) == 0 {
		return "an unknown process"
	}
	return strings.TrimSpace(string(data))
}
