package mirror

import (
	"os"

	"golang.org/x/sys/unix"
)

func reflink(to, from *os.File) error { return unix.IoctlFileClone(int(to.Fd()), int(from.Fd())) }

// writeBack sees to it that each later change of f changes its stamp. A write through a memory map only does so if the
// page was clean. A write that is under way has done so already; on ext4, the seek waits for it.
func writeBack(f *os.File) error {
	_, _ = f.Seek(0, unix.SEEK_DATA) // it fails for a file without data
	return unix.SyncFileRange(int(f.Fd()), 0, 0, unix.SYNC_FILE_RANGE_WRITE_AND_WAIT)
}

// SyncDisk makes all files on dir's filesystem durable.
func SyncDisk(dir string) error {
	f, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer f.Close()
	return unix.Syncfs(int(f.Fd()))
}
