package etcddata

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/base/linux"
)

// AsideTime is the format of the time in the names of directories with replaced data.
const AsideTime = "20060102-150405"

// HasData reports whether dir has a member's data. An empty directory does not count,
// because a disk may be mounted there.
func HasData(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, MemberDir))
	return !errors.Is(err, fs.ErrNotExist)
}

// MemberDir is the directory in etcd's data directory that contains all data.
const MemberDir = "member"

// MoveAside moves the data in dir to aside or, if a disk is mounted at dir, into a directory of
// that name on the disk.
func MoveAside(dir, aside string) error {
	err := atomicfile.MoveAside(dir, aside)
	if !errors.Is(err, syscall.EBUSY) {
		return err
	}
	within := filepath.Join(dir, filepath.Base(aside))
	if err := os.Mkdir(within, 0o700); err != nil {
		return err
	}
	return os.Rename(filepath.Join(dir, MemberDir), filepath.Join(within, MemberDir))
}

// IsMount reports whether something is mounted at dir, even if it is a directory of the same disk.
func IsMount(dir string) bool {
	var st linux.Statx_t
	err := linux.Statx(unix.AT_FDCWD, dir, unix.AT_SYMLINK_NOFOLLOW, linux.STATX_BASIC_STATS, &st)
	return err == nil && st.Attributes&linux.STATX_ATTR_MOUNT_ROOT != 0
}

// The names of directories with old data consist of the data directory's, one of these, and the time.
const (
	RestoreMark = ".before-restore-"
	ReplaceMark = ".replaced-"
)

// LabelData writes the intent and the generation among the machine's data, which is about to be
// moved aside.
func LabelData(stateDir, dataDir string) error {
	dir := filepath.Join(dataDir, MemberDir)
	intent, err := os.ReadFile(IntentFile(stateDir))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err == nil {
		err = atomicfile.Write(IntentFile(dir), intent, 0o600)
	}
	if err != nil {
		return err
	}
	if g, err := ReadGeneration(stateDir); err == nil {
		return g.Save(dir)
	}
	return nil // it never was a member
}
