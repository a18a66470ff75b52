package mounts

import (
	"errors"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// Same reports whether a rename can move a file between two directories, which need not exist yet. One device
// is not enough for that: a bind mount is another mount.
func Same(a, b string) bool {
	a, b = existing(a), existing(b)
	var x, y unix.Stat_t
	if unix.Stat(a, &x) != nil || unix.Stat(b, &y) != nil || x.Dev != y.Dev { // as with subvolumes of one Btrfs mount
		return false
	}
	// This changes nothing: the kernel never renames ".", but it compares the mounts first.
	return !errors.Is(unix.Rename(a+"/.", b+"/."), unix.EXDEV)
}

// Within reports whether path, which need not exist yet, is the directory dir or lies below it. It follows
// links, and recognizes dir where that is mounted a second time.
func Within(path, dir string) bool {
	want, err := os.Stat(dir)
	if err != nil {
		return false
	}
	for path = existing(path); ; path = filepath.Dir(path) {
		if info, err := os.Stat(path); err == nil && os.SameFile(info, want) {
			return true
		}
		if path == filepath.Dir(path) {
			return false
		}
	}
}

// existing returns the longest beginning of path that exists, without links.
func existing(path string) string {
	for ; path != filepath.Dir(path); path = filepath.Dir(path) {
		if resolved, err := filepath.EvalSymlinks(path); err == nil {
			return resolved
		}
	}
	return path
}
