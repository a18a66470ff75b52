// Package atomicfile replaces files atomically: a reader sees either the old content or the new
// one, never a part of it, even after a power failure.
package atomicfile

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/hactl/hactl/internal/base/linux"
)

// leftoverAge is how old a temporary file must be before Write removes it. A younger one may
// belong to another process that is writing.
const leftoverAge = time.Hour

// Write replaces the content of path by data, and sets its permissions. It writes a temporary file
// in the same directory, syncs it, and renames it to path. Then it syncs the directory, since a power
// failure could otherwise undo the rename. The directory must exist. Write also removes temporary
// files that earlier, interrupted writes of path left behind.
func Write(path string, data []byte, perm fs.FileMode) error {
	return WriteWith(path, perm, func(f *os.File) error {
		_, err := f.Write(data)
		return err
	})
}

// WriteWith is like Write, with the content that fill writes to the temporary file.
func WriteWith(path string, perm fs.FileMode, fill func(*os.File) error) (err error) {
	dir := filepath.Dir(path)
	for _, old := range Leftovers(path) {
		if fi, err := os.Lstat(old); err == nil && time.Since(fi.ModTime()) > leftoverAge {
			_ = os.Remove(old)
		}
	}
	f, err := os.CreateTemp(dir, tempPrefix(path)+"*")
	if err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	defer func() {
		if err != nil {
			err = fmt.Errorf("write %s: %w", path, errors.Join(err, ignoreClosed(f.Close()), os.Remove(f.Name())))
		}
	}()
	// CreateTemp gives the file mode 0600. The right mode must be set before the content is there:
	// others must never be able to read a key.
	if err := f.Chmod(perm); err != nil {
		return err
	}
	if err := fill(f); err != nil {
		return err
	}
	if err := f.Sync(); err != nil {
		return err
	}
	if err := f.Close(); err != nil {
		return err
	}
	if err := os.Rename(f.Name(), path); err != nil {
		return err
	}
	return SyncDir(dir)
}

// tempPrefix is how the names of the temporary files for path begin.
func tempPrefix(path string) string { return "." + filepath.Base(path) + ".tmp-" }

// Leftovers lists the temporary files that interrupted writes of path left behind. If path is
// being written at the moment, that temporary file is listed, too.
func Leftovers(path string) []string {
	entries, err := os.ReadDir(filepath.Dir(path))
	if err != nil {
		return nil // without the directory, there are no files
	}
	var left []string
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), tempPrefix(path)) {
			left = append(left, filepath.Join(filepath.Dir(path), e.Name()))
		}
	}
	return left
}

// MkdirWrite creates the directories above path if they are missing, with dirPerm, and calls Write.
func MkdirWrite(path string, data []byte, perm, dirPerm fs.FileMode) error {
	if err := os.MkdirAll(filepath.Dir(path), dirPerm); err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	return Write(path, data, perm)
}

// RenameNoReplace renames tmp, a synced file in the same directory, to path. If path exists, it
// changes nothing and returns fs.ErrExist, wrapped.
func RenameNoReplace(tmp, path string) error {
	err := linux.Renameat2(unix.AT_FDCWD, tmp, unix.AT_FDCWD, path, linux.RENAME_NOREPLACE)
	if errors.Is(err, unix.EINVAL) || errors.Is(err, unix.ENOSYS) { // NFS, for example, does not support the flag
		if err = os.Link(tmp, path); err == nil {
			err = os.Remove(tmp)
		}
	}
	if err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	return SyncDir(filepath.Dir(path))
}

// MoveAside renames a directory that is kept only in case somebody needs it again. It also removes the
// directory's permissions, so that services without capabilities cannot read it; but only if run by
// root, since any other owner could then no longer delete the directory.
func MoveAside(dir, aside string) error {
	if err := os.Rename(dir, aside); err != nil {
		return err
	}
	if os.Geteuid() != 0 {
		return nil
	}
	return os.Chmod(aside, 0)
}

// SyncDir syncs dir, so that a power failure cannot undo renames and removals in it.
func SyncDir(dir string) error {
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}

func ignoreClosed(err error) error {
	if errors.Is(err, os.ErrClosed) {
		return nil
	}
	return err
}
