// Package socketfile removes old unix sockets, so that a process can listen at their path again:
// one that was killed leaves its socket behind. It never removes other kinds of files.
// It also keeps other users away from a socket.
package socketfile

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"syscall"
	"time"

	"github.com/hactl/hactl/internal/base/ondisk"
)

var (
	// ErrNotSocket is returned if the path is a file of another kind.
	ErrNotSocket = errors.New("there is a file that is not a socket")
	// ErrInUse is returned by RemoveUnused if a process listens on the socket.
	ErrInUse = errors.New("the socket is in use")
)

// Check returns ErrNotSocket, wrapped, if path exists and is not a socket.
func Check(path string) error {
	info, err := os.Lstat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return err
	case info.Mode()&fs.ModeSocket == 0:
		return fmt.Errorf("%s: %w", path, ErrNotSocket)
	}
	return nil
}

// Remove removes a socket, even if a process listens on it. It is not an error if there is none.
func Remove(path string) error {
	if err := Check(path); err != nil {
		return err
	}
	return ondisk.Remove(path)
}

// RemoveUnused removes a stream socket unless a process listens on it. It is not an error if there
// is none.
func RemoveUnused(path string) error {
	if err := Check(path); err != nil {
		return err
	}
	conn, err := net.DialTimeout("unix", path, time.Second)
	switch {
	case err == nil:
		_ = conn.Close()
		return ErrInUse
	case errors.Is(err, syscall.EAGAIN): // its queue of new connections is full, so a process has it open
		return ErrInUse
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case !errors.Is(err, syscall.ECONNREFUSED):
		return err
	}
	return Remove(path)
}
