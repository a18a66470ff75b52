package job

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"github.com/hactl/hactl/internal/backup"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/flock"
	"github.com/hactl/hactl/internal/base/linux"
	"github.com/hactl/hactl/internal/base/mounts"
	"github.com/hactl/hactl/internal/config/layout"
)

// scratchPrefix is the prefix for the directories of test restores.
const scratchPrefix = ".hactl-rehearsal-"

// besideData is the maximum size of a member's log.
const besideData = 512 << 20

// logInMemory is how much memory the log of a restored member needs: etcd creates a file of 64 MB, and
// the next one in advance.
const logInMemory = 128 << 20

// memoryShare is the share of the available memory, as a divisor, that a test restore may use. The
// rest is for etcd and the API server: they may need more at any time, and the data that they read
// often are in memory, too, but count as available.
const memoryShare = 4

// scratchAge is the age at which a directory's creator must have locked it.
const scratchAge = time.Minute

// Scratch is where test restores work.
type Scratch struct {
	Dir string
	// Memory is used instead for small data if a file system in memory is mounted there: writing to
	// etcd's disk delays etcd, and thereby the API. Empty: none.
	Memory string
}

// DefaultScratch creates the default directory for test restores.
func DefaultScratch(l layout.Layout) (Scratch, error) {
	s := Scratch{Dir: l.TestRestoreDir(), Memory: l.TestRestoreMemory()}
	return s, errors.Join(os.MkdirAll(s.Dir, 0o700), os.Chmod(s.Dir, 0o700))
}

// ClearScratch removes what interrupted test restores left on this machine: it can be large, is
// on etcd's disk, and contains the cluster's secrets.
func ClearScratch(l layout.Layout) error {
	return errors.Join(clearScratch(l.TestRestoreDir()), clearScratch(l.TestRestoreMemory()), clearScratch(l.State())) // the last one is used by older releases
}

// dirFor returns the directory in which to restore a database of size bytes. It returns an error if
// no directory has enough space.
func (s Scratch) dirFor(size int64) (string, error) {
	if isInMemory(s.Memory) && roomFor(s.Memory, size+besideData) == nil {
		if available, err := availableMemory("/proc", "/sys/fs/cgroup"); err == nil && fitsIntoMemory(size, available) {
			return s.Memory, nil
		}
	}
	return s.Dir, roomFor(s.Dir, size+besideData)
}

// fitsIntoMemory reports whether a restored database of size bytes is small compared with the
// available memory.
func fitsIntoMemory(size, available int64) bool {
	return size+logInMemory <= available/memoryShare
}

func isInMemory(dir string) bool {
	var fs unix.Statfs_t
	return unix.Statfs(dir, &fs) == nil && fs.Type == linux.TMPFS_MAGIC
}

// clearScratch removes the directories of killed programs in dir.
func clearScratch(dir string) error {
	old, _ := filepath.Glob(filepath.Join(dir, scratchPrefix+"*"))
	for _, path := range old {
		if fi, err := os.Stat(path); err != nil || time.Since(fi.ModTime()) < scratchAge {
			continue
		}
		lock, err := lockDirectory(path)
		if err != nil {
			continue // it is in use
		}
		if err := errors.Join(mounts.Remove(path), lock.Close()); err != nil {
			return err
		}
	}
	return nil
}

// scratchIn creates the directory of one test restore in dir. clearScratch removes it if the program
// is killed before it calls remove.
func scratchIn(dir string) (path string, remove func(), err error) {
	if path, err = os.MkdirTemp(dir, scratchPrefix); err != nil {
		return "", nil, fmt.Errorf("prepare a test restore: %w", err)
	}
	lock, err := lockDirectory(path)
	if err != nil {
		return "", nil, errors.Join(fmt.Errorf("lock %s: %w", path, err), mounts.Remove(path))
	}
	return path, func() { _ = errors.Join(mounts.Remove(path), lock.Close()) }, nil
}

// lockDirectory locks a directory until the returned file is closed or the program ends.
func lockDirectory(path string) (*os.File, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	if err := flock.Try(f); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

// roomFor returns an error if n more bytes would leave too little space on etcd's disk.
func roomFor(dir string, n int64) error {
	room, err := backup.WorkRoom(dir)
	if err != nil {
		return err
	}
	if n > room {
		return exitcode.Errorf(exitcode.Refused, "a test restore needs %d MiB in %s: %w", n>>20, dir, backup.ErrFull).
			WithHint("hactl backup verify --restore --scratch DIR, with a directory on another disk")
	}
	return nil
}
