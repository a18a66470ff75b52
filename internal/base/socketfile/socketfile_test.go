package socketfile

import (
	"errors"
	"net"
	"os"
	"path/filepath"
	"testing"

	"github.com/hactl/hactl/test/must"
)

// newSocket creates a socket file. If unused is true, no process listens on it.
func newSocket(t *testing.T, path string, unused bool) {
	t.Helper()
	ln := must.Get(net.ListenUnix("unix", &net.UnixAddr{Name: path, Net: "unix"}))(t)
	ln.SetUnlinkOnClose(false)
	if unused {
		_ = ln.Close()
		return
	}
	t.Cleanup(func() { _ = ln.Close() })
}

func TestOnlySocketsAreRemoved(t *testing.T) {
	dir := t.TempDir()
	at := func(name string) string { return filepath.Join(dir, name) }
	must.Do(t, errors.Join(os.WriteFile(at("file"), []byte("precious"), 0o600), os.Mkdir(at("folder"), 0o700), os.Symlink(at("file"), at("link"))))
	for _, remove := range []func(string) error{Check, Remove, RemoveUnused} {
		for _, name := range []string{"file", "folder", "link"} {
			if err := remove(at(name)); !errors.Is(err, ErrNotSocket) {
				t.Errorf("%s: %v, want ErrNotSocket", name, err)
			}
			if _, err := os.Lstat(at(name)); err != nil {
				t.Errorf("%s is gone", name)
			}
		}
		if err := remove(at("nothing")); err != nil {
			t.Errorf("nothing there: %v", err)
		}
	}
}

func TestUsedAndUnusedSockets(t *testing.T) {
	dir := t.TempDir()
	unused, used := filepath.Join(dir, "unused"), filepath.Join(dir, "used")
	newSocket(t, unused, true)
	newSocket(t, used, false)
	if err := RemoveUnused(used); !errors.Is(err, ErrInUse) {
		t.Errorf("a socket in use: %v, want ErrInUse", err)
	}
	if _, err := os.Lstat(used); err != nil {
		t.Errorf("a socket in use was removed: %v", err)
	}
	for path, remove := range map[string]func(string) error{unused: RemoveUnused, used: Remove} {
		if err := remove(path); err != nil {
			t.Error(err)
		}
		if _, err := os.Lstat(path); err == nil {
			t.Errorf("%s is still there", path)
		}
	}
}
