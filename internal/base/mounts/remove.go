package mounts

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// Remove replaces os.RemoveAll for a tree that hactl has made. It enters no mount point, and returns an error
// if it meets one.
func Remove(path string) error {
	kept, err := RemoveAll(path)
	if len(kept) > 0 {
		return errors.Join(err, fmt.Errorf("remove %s: something is mounted at %s, and was left alone; unmount it", path, strings.Join(kept, ", ")))
	}
	return err
}

// Entries returns the paths in a directory that others may use, too: those whose names match one of the
// patterns of filepath.Match, and the others. A directory that does not exist has none.
func Entries(dir string, patterns ...string) (own, others []string, err error) {
	entries, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, nil, err
	}
	for _, e := range entries {
		if slices.ContainsFunc(patterns, func(p string) bool { match, _ := filepath.Match(p, e.Name()); return match }) {
			own = append(own, filepath.Join(dir, e.Name()))
		} else {
			others = append(others, filepath.Join(dir, e.Name()))
		}
	}
	return own, others, nil
}

// RemoveMatching removes the entries of dir whose names match one of the patterns, as Remove does.
func RemoveMatching(dir string, patterns ...string) error {
	own, _, err := Entries(dir, patterns...)
	for _, path := range own {
		err = errors.Join(err, Remove(path))
	}
	return err
}

// RemoveOwn removes the matching entries of a directory that hactl has made, and then the directory, unless others
// have put something there. A link or a mount point at dir is not hactl's, and stays as it is.
func RemoveOwn(dir string, patterns ...string) error {
	if !occupied(unix.Rmdir(dir)) {
		return nil
	}
	err := RemoveMatching(dir, patterns...)
	_ = unix.Rmdir(dir)
	return err
}

func occupied(err error) bool { return errors.Is(err, unix.ENOTEMPTY) || errors.Is(err, unix.EEXIST) }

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
	isDirOnMac := errors.Is(err, unix.EPERM) && runtime.GOOS == "darwin"
	if errors.Is(err, unix.EISDIR) || isDirOnMac {
		err = unix.Unlinkat(parent, name, unix.AT_REMOVEDIR)
	}
	mounted := errors.Is(err, unix.EBUSY)
	switch {
	case mounted && !ownDisk:
		r.kept = append(r.kept, path)
		return nil
	case mounted, occupied(err):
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
