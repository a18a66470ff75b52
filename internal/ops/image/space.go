package image

import (
	"os"

	"golang.org/x/sys/unix"

	"github.com/hactl/hactl/internal/base/exitcode"
)

// growth estimates the room that an archive takes in containerd, which keeps each layer both packed and unpacked.
const growth = 4

// checkFreeSpace refuses archives that would leave less than the kubelet's reserve free on dir's disk.
func checkFreeSpace(archives []*os.File, dir string, reserve int64) error {
	var size int64
	for _, f := range archives {
		if info, err := f.Stat(); err == nil {
			size += info.Size() * growth
		}
	}
	var fs unix.Statfs_t
	known := unix.Statfs(dir, &fs) == nil
	if free := int64(fs.Bavail) * int64(fs.Bsize); known && reserve > 0 && size > free-reserve {
		return exitcode.Errorf(exitcode.Refused, "the images need about %d MiB in %s, and of its free %d MiB, %d are kept so that the kubelet evicts no pods",
			size>>20, dir, free>>20, reserve>>20).WithHint("free some space there, or import fewer images")
	}
	return nil
}
