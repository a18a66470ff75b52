package child

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/hactl/hactl/internal/units"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/unitstest"
)

func TestMain(m *testing.M) {
	if code, ok := unitstest.Helper(os.Args); ok {
		os.Exit(code)
	}
	if code, ok := supervisorProcess(os.Args); ok {
		os.Exit(code)
	}
	goleak.VerifyTestMain(m)
}

// shortDir is a temporary directory whose path fits into a socket's address.
func shortDir(t *testing.T) string {
	t.Helper()
	dir := must.Get(os.MkdirTemp("", "child"))(t)
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	return dir
}

func configFor(t *testing.T, all ...units.Unit) Config {
	t.Helper()
	dir := shortDir(t)
	return Config{Units: all, Socket: filepath.Join(dir, "s.sock"), NotifySocket: filepath.Join(dir, "n.sock")}
}

// running starts a supervisor that stops at the end of the test. It also returns a channel with
// Run's result.
func running(t *testing.T, cfg Config) (*Supervisor, <-chan error) {
	t.Helper()
	s := must.Get(New(cfg))(t)
	ctx, cancel := context.WithCancel(context.Background())
	result := make(chan error, 1)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		result <- s.Run(ctx)
	}()
	t.Cleanup(func() {
		cancel()
		select {
		case <-ended:
		case <-time.After(unitstest.Limit):
			t.Error("Run did not return")
		}
	})
	awaitOpen(t, cfg.Socket)
	return s, result
}
