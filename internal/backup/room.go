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
	"github.com/hactl/hactl/internal/kube/eviction"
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

// WorkRoom returns how many bytes can be stored temporarily in dir, on etcd's or the kubelet's disk. It is
// negative if they already have too little space.
func WorkRoom(dir string) (int64, error) {
	free, total, err := diskRoom(dir)
	return free - max(reserved(total, reserveWork), eviction.Reserve(dir)), err
}

// RestoreRoom is WorkRoom for a real restore, which is worth an eviction.
func RestoreRoom(dir string) (int64, error) {
	free, total, err := diskRoom(dir)
	return free - reserved(total, reserveWork), err
}

func diskRoom(dir string) (free, total int64, err error) {
	var fs unix.Statfs_t
	if err := unix.Statfs(dir, &fs); err != nil {
		return 0, 0, fmt.Errorf("look at the free space of %s: %w", dir, err)
	}
	return int64(fs.Bavail) * int64(fs.Bsize), int64(fs.Blocks) * int64(fs.Bsize), nil
}

func reserved(total, percent int64) int64 { return min(total/100*percent, maxReserve) }

// MustKeepFree reports whether dir is on the disk of one of etcd's directories, or on one that the kubelet
// watches. Other disks may be filled.
func MustKeepFree(dir string, etcd ...string) bool {
	return slices.ContainsFunc(etcd, func(other string) bool { return sameDisk(dir, other) }) || eviction.Reserve(dir) > 0
}

// checkRoom returns ErrFull if size more bytes would use space that etcd or the kubelet needs.
func (d *dir) checkRoom(size int64) error {
	if !MustKeepFree(d.path, d.keepFree...) {
		return nil
	}
	free, total, err := diskRoom(d.path)
	if err != nil {
		return d.explain(err)
	}
	reserve, why := reserved(total, reserveStored), "for etcd"
	work := min(2*size, reserved(total, reserveStored-reserveWork)) // for the next backup's temporary files
	if node := eviction.Reserve(d.path) + work; node > reserve {
		reserve, why = node, "so that the kubelet evicts no pods"
	}
	if size <= free-reserve {
		return nil
	}
	return exitcode.Errorf(exitcode.Failed, "%s: %w: the backup has %d MiB, and of the disk's free %d MiB, %d are kept %s",
		d, ErrFull, size/mebibyte, free/mebibyte, reserve/mebibyte, why).
		WithHint("free some space there, keep fewer backups (reduce etcd.backup.keep), or use a share or s3:// in etcd.backup.to")
}

// checkInodes returns ErrFull if another file would use the inodes that etcd or the kubelet needs. Small files use
// them up long before the space.
func (d *dir) checkInodes() error {
	var fs unix.Statfs_t
	if !MustKeepFree(d.path, d.keepFree...) || unix.Statfs(d.path, &fs) != nil || !fewInodes(fs.Ffree, fs.Files) {
		return nil
	}
	return exitcode.Errorf(exitcode.Failed, "%s: %w: the disk's last %d inodes are kept for etcd and pods", d, ErrFull, fs.Ffree).
		WithHint("keep fewer backups (reduce etcd.backup.keep), or use a share or s3:// in etcd.backup.to; df -i %s", d.path)
}

// fewInodes leaves a fifth of them, or a million more than the twentieth at which the kubelet evicts pods. Some file
// systems have no limit, and report 0.
func fewInodes(free, all uint64) bool { return free < min(all/5, all/20+1<<20) }

// sameDisk reports whether two files or directories are on the same file system.
func sameDisk(a, b string) bool {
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
	var fs unix.Statfs_t
	return unix.Statfs(above, &fs) == nil && !remoteFilesystems[uint32(fs.Type)]
}
