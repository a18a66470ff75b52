package node

import (
	"fmt"
	"io/fs"
	"os"
	"regexp"
	"slices"
	"strings"
)

// checkShare refuses a destination that is a plain directory of this node, as the mount point of a share is while that is not mounted.
func (j *job) checkShare() error {
	device := j.diskOf(j.URL).device
	isOwnDisk := device == 0 || device == j.diskOf("/").device || device == j.diskOf(workDir(j.Entry)).device
	if isOwnDisk {
		return fmt.Errorf("%s is missing, or on this node's own disk: mount the share there", j.URL)
	}
	isMountPoint := device != j.diskOf(j.URL+"/..").device
	if !isMountPoint && isPartition(mountOf(j.URL)) && !hasRepositories(j.URL) {
		return fmt.Errorf("%s is on one of this node's own disks: mount the share there; or if that disk is meant, bind-mount the directory onto itself", j.URL)
	}
	return nil
}

// hasRepositories reports whether dir is in use as a destination. Release 0.5.0 has accepted a local partition, and those copies go on.
func hasRepositories(dir string) bool {
	found, _ := fs.Glob(os.DirFS(dir), "pvc-*/*/config") // the pattern is valid
	return len(found) > 0
}

var mountID = regexp.MustCompile(`mnt_id:\s*(\d+)`)

// mountOf returns the line of mountinfo, see proc(5), for the mount that has dir; empty: it is unknown.
func mountOf(dir string) string {
	f, err := os.Open(dir)
	if err != nil {
		return ""
	}
	defer f.Close()
	about, _ := os.ReadFile(fmt.Sprintf("/proc/self/fdinfo/%d", f.Fd()))
	table, _ := os.ReadFile("/proc/self/mountinfo")
	id := mountID.FindSubmatch(about)
	for line := range strings.Lines(string(table)) {
		if id != nil && strings.HasPrefix(line, string(id[1])+" ") {
			return line
		}
	}
	return ""
}

// localKinds are the filesystems that a machine installs itself on. Any other may be a share.
const localKinds = "ext2 ext3 ext4 xfs btrfs zfs f2fs bcachefs jfs reiserfs vfat tmpfs overlay"

// isPartition reports whether a mount is a whole local filesystem or subvolume, such as /var. A bind mount of a directory may be a host's share.
func isPartition(mount string) bool {
	before, after, _ := strings.Cut(mount, " - ")
	place, filesystem := strings.Fields(before), strings.Fields(after)
	if len(place) < 4 || len(filesystem) < 2 {
		return false
	}
	root, kind, options := place[3], filesystem[0], strings.Split(filesystem[len(filesystem)-1], ",")
	whole := root == "/" || slices.Contains(options, "subvol="+root)
	return whole && slices.Contains(strings.Fields(localKinds), kind)
}
