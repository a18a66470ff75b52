package etcddata

import (
	"fmt"
	"path/filepath"

	"go.etcd.io/etcd/server/v3/storage/wal"
	"golang.org/x/sys/unix"

	"github.com/hactl/hactl/internal/base/exitcode"
)

// logSpace returns how much space a member needs besides its database: for the log files that
// etcd keeps, the one that it is writing, and the next one, which it creates in advance.
func logSpace() int64 { return (MaxLogFiles + 2) * wal.SegmentSizeBytes }

// MaxLogFiles is how many log files etcd keeps (embed.DefaultMaxWALs).
const MaxLogFiles = 5

// CheckSpaceForMember returns a refusal if the disk of dataDir has no room for another member's data
// with a database of size bytes.
func CheckSpaceForMember(size int64, dataDir string) error {
	return CheckFreeSpace(size+logSpace(), filepath.Dir(StagingPath(dataDir)), OldDataHint)
}

// OldDataHint is for CheckFreeSpace on the disk of a data directory.
const OldDataHint = "; old data that was moved aside is there, too"

// CheckFreeSpace returns a refusal if there are less than size bytes free in dir. also is
// appended to the hint.
func CheckFreeSpace(size int64, dir, also string) error {
	var fs unix.Statfs_t
	if err := unix.Statfs(dir, &fs); err != nil {
		return fmt.Errorf("check the free space of %s: %w", dir, err)
	}
	if free := int64(fs.Bavail) * int64(fs.Bsize); free < size {
		return exitcode.Errorf(exitcode.Refused, "%d MiB are needed in %s, which has %d MiB free", size>>20, dir, free>>20).
			WithHint("make room there: df -h %s%s", dir, also)
	}
	return nil
}

// StagingPath returns where a restore prepares the data that will replace that in dir.
func StagingPath(dir string) string {
	staging := dir + ".restoring"
	if IsMount(dir) { // even if the disk is still empty
		staging = filepath.Join(dir, filepath.Base(staging))
	}
	return staging
}
