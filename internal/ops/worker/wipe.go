package worker

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/linux"
	"github.com/hactl/hactl/internal/base/mounts"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
)

// kubeletEntries are what the kubelet and Join create in the kubelet's directory.
var kubeletEntries = []string{
	"pods", "plugins", "plugins_registry", "device-plugins", "pod-resources", "checkpoints", "image_manager", "pki", "config.yaml",
	"cpu_manager_state", "memory_manager_state", "dra_manager_state", "allocated_pods_state", "actuated_pods_state",
}

// kubeletFiles returns the kubelet's directory. If that is a link or a mount point, it returns the kubelet's entries
// there: others may use that directory, too.
func kubeletFiles(l layout.Layout) (paths []string) {
	dir := l.Under("/var/lib/kubelet")
	switch info, err := os.Lstat(dir); {
	case err != nil, info.Mode()&fs.ModeSymlink == 0 && !etcddata.IsMount(dir):
		return []string{dir}
	}
	for _, name := range kubeletEntries {
		paths = append(paths, filepath.Join(dir, name))
	}
	return paths
}

// removeFiles unmounts the pods' volumes and removes paths, in their order. It stops at anything
// else that is mounted below one, and never deletes what is on a volume.
func removeFiles(l layout.Layout, paths []string) error {
	for _, dir := range kubeletFiles(l) {
		if err := unmountBelow(dir); err != nil {
			return err
		}
	}
	kubelets(l).RemoveDownloads()
	at := slices.Index(paths, l.State())
	if at >= 0 { // it may be a disk with other uses, or a link to one
		own, _, err := mounts.Entries(l.State(), layout.StateEntries()...)
		if err != nil {
			return err
		}
		own = slices.DeleteFunc(own, func(path string) bool { return path == recordFile(l) })
		paths = slices.Concat(paths[:at], own, []string{recordFile(l)}, paths[at+1:])
	}
	for _, path := range paths {
		remove := mounts.RemoveAll
		if path == l.Run() || slices.Contains(kubeletFiles(l), path) {
			remove = mounts.Wipe
		}
		kept, err := remove(path)
		if err != nil {
			return err
		}
		if len(kept) > 0 {
			return exitcode.Errorf(exitcode.Refused, "remove %s: something is mounted at %s, and was left alone", path, strings.Join(kept, ", ")).
				WithHint("unmount it; then run the same command again")
		}
	}
	if at >= 0 {
		_ = unix.Rmdir(l.State()) // it stays if it is a link or a mount point, or if others use it
	}
	return nil
}

// unmountBelow unmounts everything below dir.
func unmountBelow(dir string) error {
	dir, err := filepath.Abs(dir)
	if err == nil {
		dir, err = filepath.EvalSymlinks(dir) // as the kernel's table has it
	}
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	table, err := os.ReadFile("/proc/self/mounts")
	if err != nil {
		return err
	}
	for _, m := range mountsBelow(dir, string(table)) {
		// The table lists a mount twice if dir is mounted on itself; both go together.
		if err := unix.Unmount(m, linux.UMOUNT_NOFOLLOW); err != nil && !errors.Is(err, unix.EINVAL) && !errors.Is(err, unix.ENOENT) {
			return exitcode.Errorf(exitcode.Failed, "unmount %s: %w", m, err).WithHint("fuser -vm %s shows who uses it; then run the same command again", m)
		}
	}
	return nil
}

// mountsBelow lists the mounts in a directory, the innermost first.
func mountsBelow(dir, table string) (below []string) {
	for _, m := range mounts.Parse(table) {
		if strings.HasPrefix(m.Dir, dir+"/") {
			below = append(below, m.Dir)
		}
	}
	slices.Reverse(below) // later mounts can be inside, or on top of, earlier ones
	return below
}
