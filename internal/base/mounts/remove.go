package mounts

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"
)

// RemoveAll is os.RemoveAll for a tree in which others may have mounted something. It enters no
// mount point, and none of the directories in keep; it returns those that it met.
func RemoveAll(path string, keep ...string) (kept []string, err error) {
	r := newRemoval(keep)
	err = r.remove(unix.AT_FDCWD, path, path, false)
	return r.kept, err
}

// Wipe is RemoveAll for a directory that may have a disk of its own: if dir itself is a mount
// point, it is emptied.
func Wipe(dir string, keep ...string) (kept []string, err error) {
	r := newRemoval(keep)
	err = r.remove(unix.AT_FDCWD, dir, dir, true)
	return r.kept, err
}

type removal struct {
	keep []fs.FileInfo
	kept []string
}

func newRemoval(keep []string) *removal {
	r := &removal{}
	for _, dir := range keep {
		if info, err := os.Stat(dir); err == nil {
			r.keep = append(r.keep, info)
		}
	}
	return r
}

// remove removes name in the open directory parent. It compares no paths, which links would
// defeat: the kernel refuses to remove a mount point (EBUSY) before it checks that it is empty.
func (r *removal) remove(parent int, name, path string, ownDisk bool) error {
	err := unix.Unlinkat(parent, name, 0)
	if errors.Is(err, unix.EISDIR) {
		err = unix.Unlinkat(parent, name, unix.AT_REMOVEDIR)
	}
	mounted := errors.Is(err, unix.EBUSY)
	switch {
	case mounted && !ownDisk:
		r.kept = append(r.kept, path)
		return nil
	case mounted, errors.Is(err, unix.ENOTEMPTY), errors.Is(err, unix.EEXIST):
		before := len(r.kept)
		if err := r.empty(parent, name, path); err != nil || mounted || len(r.kept) > before {
			return err
		}
		err = unix.Unlinkat(parent, name, unix.AT_REMOVEDIR)
	}
	if err != nil && !errors.Is(err, unix.ENOENT) {
		return &fs.PathError{Op: "remove", Path: path, Err: err}
	}
	return nil
}

// empty removes the entries of a directory, unless it is to be kept.
func (r *removal) empty(parent int, name, path string) error {
	fd, err := unix.Openat(parent, name, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	if err != nil {
		return &fs.PathError{Op: "open", Path: path, Err: err}
	}
	dir := os.NewFile(uintptr(fd), path)
	defer dir.Close()
	info, err := dir.Stat()
	if err != nil {
		return err
	}
	if slices.ContainsFunc(r.keep, func(k fs.FileInfo) bool { return os.SameFile(k, info) }) {
		r.kept = append(r.kept, path)
		return nil
	}
	names, err := dir.Readdirnames(0)
	errs := []error{err}
	for _, entry := range names {
		errs = append(errs, r.remove(fd, entry, filepath.Join(path, entry), false))
	}
	return errors.Join(errs...)
}
