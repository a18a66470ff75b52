package mirror

import (
	"os"

	"golang.org/x/sys/unix"
)

// reflink shares a range of from with to. A length of 0 reaches to the end. The writers of from wait until it returns.
func reflink(to, from *os.File, at, length int64) error {
	part := unix.FileCloneRange{Src_fd: int64(from.Fd()), Src_offset: uint64(at), Src_length: uint64(length), Dest_offset: uint64(at)}
	return unix.IoctlFileCloneRange(int(to.Fd()), &part)
}

// writeBack writes the dirty pages of a range to the disk, without locking the file.
func writeBack(f *os.File, at, length int64) error {
	return unix.SyncFileRange(int(f.Fd()), at, length, unix.SYNC_FILE_RANGE_WRITE_AND_WAIT)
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
