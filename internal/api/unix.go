package api

import (
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"

	"github.com/hactl/hactl/internal/base/socketfile"
)

// maxSocketPath is Linux's limit (sun_path has 108 bytes, with the final zero).
const maxSocketPath = 107

// ListenUnix listens on a unix socket that only its owner and root can use. It replaces a socket that a
// dead process left behind, but not one that answers, nor any other kind of file. It returns
// socketfile.ErrInUse if another process answers at the socket.
func ListenUnix(path string) (net.Listener, error) {
	if len(path) > maxSocketPath {
		return nil, fmt.Errorf("listen on %s: the path has %d bytes, a unix socket's at most %d: use a shorter directory name", path, len(path), maxSocketPath)
	}
	if err := socketfile.RemoveUnused(path); err != nil {
		return nil, fmt.Errorf("listen on %s: %w", path, err)
	}
	// Create the socket under a temporary name, and rename it once its mode is right, so that
	// nobody can connect in between.
	tmp := filepath.Join(filepath.Dir(path), fmt.Sprintf(".s%d", os.Getpid()))
	if err := socketfile.Remove(tmp); err != nil {
		return nil, fmt.Errorf("listen on %s: %w", path, err)
	}
	ln, err := net.ListenUnix("unix", &net.UnixAddr{Name: tmp, Net: "unix"})
	if err != nil {
		return nil, fmt.Errorf("listen on %s: %w", path, err)
	}
	ln.SetUnlinkOnClose(false)
	err = os.Chmod(tmp, 0o600)
	if err == nil {
		err = os.Rename(tmp, path)
	}
	if err != nil {
		return nil, fmt.Errorf("listen on %s: %w", path, errors.Join(err, ln.Close(), os.Remove(tmp)))
	}
	return &unixListener{UnixListener: ln, path: path}, nil
}

// unixListener removes its socket when it is closed.
type unixListener struct {
	*net.UnixListener
	path string
}

func (l *unixListener) Accept() (net.Conn, error) { return socketfile.Accept(l.UnixListener) }

func (l *unixListener) Close() error {
	err := l.UnixListener.Close()
	if err == nil {
		_ = os.Remove(l.path) // not again: a second Close returns an error before this
	}
	return err
}
