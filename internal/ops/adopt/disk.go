package adopt

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/base/mounts"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/ops/adopt/plan"
)

// One rename moves a member's data. So if etcd has a disk of its own, hactl's state goes there, too, and its usual
// path becomes a link. Unlike a mount, a link needs no entry in fstab, and the units' sandboxes hide its target.

// placeData refuses unless a rename can move the member's data from kubeadm's directory to hactl's, and hactl's
// member can use the data. If the move needs a link, placeData sets p.Disk.
func placeData(p *plan.Plan, l layout.Layout, theirs string) {
	if resolved, err := filepath.EvalSymlinks(theirs); err == nil {
		theirs = resolved
	}
	member := filepath.Join(theirs, "member")
	if mounts.Within(theirs, l.State()) || mounts.Within(theirs, l.EtcdData()) || mounts.Within(l.EtcdData(), member) {
		p.Refuse("remove the mount or the link that joins them, or give kubeadm's etcd another directory",
			"%s and %s are the same directory, or one is inside the other", theirs, l.State())
		return
	}
	refuseForeign(p, member, os.Geteuid())
	if mounts.Same(theirs, l.EtcdData()) {
		return
	}
	// kubeadm reset empties its directory, so a place beside that directory is better than a place inside.
	disk := filepath.Dir(theirs)
	if !mounts.Same(theirs, disk) {
		disk = theirs
	}
	dir := filepath.Join(disk, "hactl")
	const inUse = "%s is in use: for etcd's data to stay on its disk, hactl must make %s a link to a new directory %s"
	if !vacant(l.State()) {
		p.Refuse("move it away, or unmount it", inUse, l.State(), l.State(), dir)
	}
	if exists(dir) {
		p.Refuse("move it away", inUse, dir, l.State(), dir)
	}
	for _, hidden := range []string{"/home", "/root", "/tmp", "/var/tmp"} {
		if mounts.Within(disk, l.Under(hidden)) {
			p.Refuse("mount etcd's disk elsewhere", "%s is in %s, which hactl's units cannot see", theirs, hidden)
		}
	}
	refuseClosed(p, disk, os.Geteuid())
	p.Disk = dir
	p.Differs("etcd's data stays on its disk: %s becomes a link to %s, which must never be deleted.", l.State(), dir)
	if disk == theirs {
		p.Differs("kubeadm reset on this master would delete its copy of etcd's data.")
	}
}

// refuseForeign refuses if path does not belong to that user. hactl's units can use root's files, but not
// those of others, as kubeadm's etcd can.
func refuseForeign(p *plan.Plan, path string, uid int) {
	var stat syscall.Stat_t
	if syscall.Stat(path, &stat) == nil && int(stat.Uid) != uid {
		p.Refuse("chown -R root "+path, "%s belongs to the user %d, so hactl's etcd could not use it", path, stat.Uid)
	}
}

// refuseClosed refuses if that user cannot pass through dir, or a directory above dir. These may have the files
// of others, so the cure must not be a change of owners.
func refuseClosed(p *plan.Plan, dir string, uid int) {
	for ; dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		var stat syscall.Stat_t
		if syscall.Stat(dir, &stat) == nil && int(stat.Uid) != uid && stat.Mode&0o001 == 0 {
			p.Refuse("chmod o+x "+dir, "%s belongs to the user %d, and hactl's etcd could not pass through it", dir, stat.Uid)
		}
	}
}

// vacant reports whether path does not exist, or is an empty directory, and neither a link nor a mount point.
func vacant(path string) bool {
	info, err := os.Lstat(path)
	if err != nil {
		return errors.Is(err, fs.ErrNotExist)
	}
	entries, err := os.ReadDir(path)
	return info.IsDir() && err == nil && len(entries) == 0 && mounts.Same(path, filepath.Dir(path))
}

func (b *before) linked(l layout.Layout) bool {
	target, err := os.Readlink(l.State())
	return err == nil && target == b.Disk
}

// linkState puts hactl's state on etcd's disk, if etcd has a disk of its own. It replaces nothing but an empty directory.
func (b *before) linkState(l layout.Layout) error {
	if b.Disk == "" {
		return nil
	}
	if !hasMember(l.Under(b.Pods[plan.Etcd].Data)) { // the directory would be made on the wrong disk
		return errors.New(b.Pods[plan.Etcd].Data + " lacks etcd's data: is its disk mounted?")
	}
	if err := errors.Join(os.MkdirAll(b.Disk, 0o700), atomicfile.SyncDir(filepath.Dir(b.Disk))); err != nil {
		return err
	}
	if !b.linked(l) {
		_ = syscall.Rmdir(l.State()) // Symlink fails if anything is left
		if err := os.Symlink(b.Disk, l.State()); err != nil {
			return err
		}
	}
	return atomicfile.SyncDir(filepath.Dir(l.State()))
}

// unlinkState removes what linkState has made, unless others have put something there.
func (b *before) unlinkState(l layout.Layout) error {
	if b.Disk == "" {
		return nil
	}
	_ = syscall.Rmdir(b.Disk)
	if exists(b.Disk) || !b.linked(l) {
		return nil
	}
	return os.Remove(l.State())
}
