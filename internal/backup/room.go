package backup

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/linux"
)

// etcd exits when its disk is full, so part of that disk is reserved: more of it for backups that
// stay there, and never more than maxReserve, which a database of 8 GiB, etcd's usual quota, and its
// log fit into.
const (
	reserveStored       = 10 // percent
	reserveWork         = 5
	maxReserve          = 10 << 30
	mebibyte      int64 = 1 << 20
)

// WorkRoom returns how many bytes can be stored temporarily in dir, on etcd's disk. It is
// negative if etcd already has too little space.
func WorkRoom(dir string) (int64, error) {
	free, reserve, err := diskRoom(dir, reserveWork)
	return free - reserve, err
}

// diskRoom returns how many bytes are free on dir's disk, and how many of them are reserved.
func diskRoom(dir string, percent int64) (free, reserve int64, err error) {
	var fs unix.Statfs_t
	if err := unix.Statfs(dir, &fs); err != nil {
		return 0, 0, fmt.Errorf("look at the free space of %s: %w", dir, err)
	}
	return int64(fs.Bavail) * int64(fs.Bsize), reserved(int64(fs.Blocks)*int64(fs.Bsize), percent), nil
}

func reserved(total, percent int64) int64 { return min(total/100*percent, maxReserve) }

// checkRoom returns ErrFull if size more bytes would use space that etcd needs. Other disks may
// be filled.
func (d *dir) checkRoom(size int64) error {
	for _, other := range d.keepFree {
		if !SameDisk(d.path, other) {
			continue
		}
		free, reserve, err := diskRoom(d.path, reserveStored)
		if err != nil {
			return d.explain(err)
		}
		if size > free-reserve {
			return exitcode.Errorf(exitcode.Failed, "%s: %w: the backup has %d MiB, and of the disk's free %d MiB, %d are kept for etcd", d, ErrFull, size/mebibyte, free/mebibyte, reserve/mebibyte).
				WithHint("free some space there, keep fewer backups (reduce etcd.backup.keep), or use a share or s3:// in etcd.backup.to")
		}
		return nil
	}
	return nil
}

// checkInodes returns ErrFull if another file would use the inodes that etcd needs. Small files use them up long
// before the space.
func (d *dir) checkInodes() error {
	var fs unix.Statfs_t
	if !slices.ContainsFunc(d.keepFree, func(other string) bool { return SameDisk(d.path, other) }) || unix.Statfs(d.path, &fs) != nil || !fewInodes(fs.Ffree, fs.Files) {
		return nil
	}
	return exitcode.Errorf(exitcode.Failed, "%s: %w: the disk's last %d inodes are kept for etcd", d, ErrFull, fs.Ffree).
		WithHint("keep fewer backups (reduce etcd.backup.keep), or use a share or s3:// in etcd.backup.to; df -i %s", d.path)
}

// fewInodes leaves a fifth of them, since the kubelet evicts pods at a twentieth. Some file systems have no limit, and report 0.
func fewInodes(free, all uint64) bool { return free < min(all/5, 1<<20) }

// SameDisk reports whether two files or directories are on the same file system.
func SameDisk(a, b string) bool {
	var x, y unix.Stat_t
	return unix.Stat(a, &x) == nil && unix.Stat(b, &y) == nil && x.Dev == y.Dev
}

// remoteFilesystems are file systems whose data survive the loss of this machine.
var remoteFilesystems = map[uint32]bool{
	linux.NFS_SUPER_MAGIC: true, linux.SMB_SUPER_MAGIC: true, linux.SMB2_SUPER_MAGIC: true, linux.CIFS_SUPER_MAGIC: true,
	linux.CEPH_SUPER_MAGIC: true, linux.AFS_SUPER_MAGIC: true, linux.AFS_FS_MAGIC: true, linux.V9FS_MAGIC: true, linux.OCFS2_SUPER_MAGIC: true,
	linux.FUSE_SUPER_MAGIC: true, // GlusterFS, sshfs, virtiofs, …
	0x01161970:             true, // GFS2
	0x0bd00bd0:             true, // Lustre
	0x47504653:             true, // GPFS
}

// OwnDisk reports whether the directory would be lost with this machine, judging by its file system.
// It need not exist yet.
func (d *dir) OwnDisk() bool {
	above := d.path
	for above != "/" {
		if _, err := os.Stat(above); !errors.Is(err, os.ErrNotExist) {
			break
		}
		above = filepath.Dir(above)
	}
	return ownDisk(above)
}

func ownDisk(path string) bool {
	var fs unix.Statfs_t
	return unix.Statfs(path, &fs) == nil && !remoteFilesystems[uint32(fs.Type)]
}
