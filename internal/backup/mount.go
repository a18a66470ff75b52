package backup

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/jsonfile"
	"github.com/hactl/hactl/internal/base/mounts"
)

// If a share is not mounted, there is an empty directory on the root disk, which backups would
// silently fill. It is distinguished from a new directory by the marker in every directory of backups;
// by the mount point above the directory when this machine last used it; and, for directories that it
// has never used, by the mounts in /etc/fstab, and by where the directory is on the other masters
// (Shared).

// checkMounted returns ErrNotMounted if the directory was used before, and is not the same one now.
func (d *dir) checkMounted() error {
	_, err := os.Stat(filepath.Join(d.path, marker)) // triggers automatic mounts
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return d.explain(err)
	}
	was, used := d.usedDirs()[d.path]
	if !used {
		return nil
	}
	refused := exitcode.Errorf(exitcode.Refused, "%s: %w: is its file system mounted?", d, ErrNotMounted)
	if err != nil {
		return refused.WithHint("mount it or, if the directory is really new: touch %s", filepath.Join(d.path, marker))
	}
	now, err := d.mountPoint()
	if err != nil {
		return d.explain(err)
	}
	if len(now) < len(was) && below(d.real(), was) {
		return refused.WithHint("mount %s or, if the directory has been moved to this disk permanently: rm %s", was, d.memory)
	}
	return nil
}

// Shared returns ErrNotMounted if the directory is on a share on other masters, but on a disk of
// this machine, even if it was used before: the very first backup may have gone there. If it
// contains the newest backup, which another master stored, it is the same directory, and this
// machine is the share's server. An empty marker means that the user wants a separate directory.
func (d *dir) Shared(newest string) error {
	if _, err := os.Stat(filepath.Join(d.path, newest)); err == nil {
		return nil
	}
	path := filepath.Join(d.path, marker)
	fi, err := os.Stat(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return d.explain(err)
	}
	meantLocal := err == nil && fi.Size() == 0 // the user has made an empty marker, as the hint says
	if meantLocal || !d.OwnDisk() {
		return nil
	}
	return exitcode.Errorf(exitcode.Refused, "%s: %w: it is on a share on another master, but on a local disk here", d, ErrNotMounted).
		WithHint("mount it or, if the directory should be on this disk: mkdir -p %s && : > %s", d.path, path)
}

// prepare creates a new directory, unless its file system is not mounted.
func (d *dir) prepare() error {
	if err := d.checkMounted(); err != nil {
		return err
	}
	if _, used := d.usedDirs()[d.path]; !used {
		fstab, _ := os.ReadFile("/etc/fstab") // there may be none
		mounts, err := os.ReadFile(mountinfo)
		if err != nil {
			return d.explain(err)
		}
		if at := unmounted(d.path, string(fstab), string(mounts)); at != "" {
			return exitcode.Errorf(exitcode.Refused, "%s: %w: %s is in /etc/fstab, but not mounted", d, ErrNotMounted, at).WithHint("mount %s", at)
		}
	}
	path := filepath.Join(d.path, marker)
	if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
		text := "hactl keeps backups in this directory. Without this file, it assumes that the directory's file system is not mounted.\n"
		if err := atomicfile.MkdirWrite(path, []byte(text), 0o600, 0o700); err != nil {
			return d.explain(err)
		}
	}
	return d.recordDir()
}

// usedDirs returns the directories that this machine has used, with their mount points; an empty
// mount point is unknown.
func (d *dir) usedDirs() map[string]string {
	if dirs, _ := jsonfile.Read[map[string]string](d.memory); dirs != nil {
		return dirs
	}
	// Older releases only recorded the directories. A damaged file counts as empty.
	names, _ := jsonfile.Read[[]string](d.memory)
	dirs := map[string]string{}
	for _, n := range names {
		dirs[n] = ""
	}
	return dirs
}

// recordDir adds the directory to those of usedDirs.
func (d *dir) recordDir() error {
	if d.memory == "" {
		return nil
	}
	now, err := d.mountPoint()
	if err != nil {
		return d.explain(err)
	}
	dirs := d.usedDirs()
	if was, used := dirs[d.path]; used && was == now {
		return nil
	}
	dirs[d.path] = now
	if err := jsonfile.Compact.MkdirWrite(d.memory, dirs); err != nil {
		return fmt.Errorf("remember the backup directory: %w", err)
	}
	return nil
}

const mountinfo = "/proc/self/mountinfo"

// mountPoint returns the current mount point above the directory.
func (d *dir) mountPoint() (string, error) {
	mounts, err := os.ReadFile(mountinfo)
	if err != nil {
		return "", err
	}
	return deepest(d.real(), string(mounts), mountinfoPoint), nil
}

// real returns the directory's path without symbolic links.
func (d *dir) real() string {
	if real, err := filepath.EvalSymlinks(d.path); err == nil {
		return real
	}
	return d.path
}

// The field of a line with the mount point: see fstab(5) and proc(5).
const (
	fstabPoint     = 1
	mountinfoPoint = 4
)

// deepest returns the mount point closest to path in a table whose lines have it in the given
// field; empty if there is none.
func deepest(path, table string, field int) string {
	found := ""
	for line := range strings.Lines(table) {
		f := strings.Fields(line)
		if len(f) <= field || strings.HasPrefix(f[0], "#") {
			continue
		}
		at := unescape(f[field])
		if filepath.IsAbs(at) && len(at) > len(found) && below(path, at) {
			found = at
		}
	}
	return found
}

// unescape decodes a mount point in those tables.
func unescape(at string) string {
	return filepath.Clean(mounts.Unescape(at))
}

func below(path, at string) bool {
	return path == at || strings.HasPrefix(path, strings.TrimSuffix(at, "/")+"/")
}

// unmounted returns the mount point above path that is in fstab but not in mountinfo; empty if
// there is none.
func unmounted(path, fstab, mountinfo string) string {
	should := deepest(path, fstab, fstabPoint)
	if len(deepest(path, mountinfo, mountinfoPoint)) >= len(should) {
		return ""
	}
	return should
}
