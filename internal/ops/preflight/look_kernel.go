package preflight

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/hactl/hactl/internal/base/linux"
	"github.com/hactl/hactl/internal/base/mounts"
	"github.com/hactl/hactl/internal/units/systemd"
)

// lookKernel reads the kernel's configuration from proc and sys below root, which is only set in
// tests.
func lookKernel(root string) Kernel {
	text := files(root).text // a missing file means that the feature is missing
	k := Kernel{
		Release:          text("/proc/sys/kernel/osrelease"),
		NoUserNamespaces: systemd.NoUserNamespaces(root),
		SELinux:          text("/sys/fs/selinux/enforce") == "1",
		ReservedPorts:    text("/proc/sys/net/ipv4/ip_local_reserved_ports"),
		KubeletTakesV1:   takesV1.MatchString(text("/var/lib/kubelet/config.yaml")),
	}
	_, _ = fmt.Sscan(text("/proc/sys/net/ipv4/ip_local_port_range"), &k.FirstPort, &k.LastPort) // or they stay unknown
	if m := mountOf(readMounts(root), "/sys/fs/cgroup"); m.Dir == "/sys/fs/cgroup" {
		k.CgroupV1 = m.Kind != "cgroup2" // kubelet uses the same criterion
	}
	return k
}

// takesV1 finds the line in kubelet's configuration that allows control groups of version 1.
var takesV1 = regexp.MustCompile(`(?m)^\s*"?failCgroupV1"?\s*:\s*false\b`)

// lacksPidfd reports whether the kernel is older than pidfd_open (Linux 5.3).
func lacksPidfd() bool {
	fd, err := linux.PidfdOpen(os.Getpid(), 0)
	if err == nil {
		_ = unix.Close(fd)
	}
	return errors.Is(err, unix.ENOSYS)
}

func readMounts(root string) []mounts.Mount {
	text, _ := os.ReadFile(filepath.Join(root, "/proc/mounts"))
	return mounts.Parse(string(text))
}

// mountOf returns the mount that contains a path without links. Of several mounts at the same place, the last counts.
func mountOf(all []mounts.Mount, path string) mounts.Mount {
	var found mounts.Mount
	for _, m := range all {
		if contains := path == m.Dir || m.Dir == "/" || strings.HasPrefix(path, m.Dir+"/"); contains && len(m.Dir) >= len(found.Dir) {
			found = m
		}
	}
	return found
}

// noexec returns the mount point that prevents the program at path from running; empty: none
// does.
func noexec(path string) string {
	real, err := filepath.EvalSymlinks(path)
	if err != nil { // the file of a running program was removed, but /proc still has it
		return ""
	}
	if m := mountOf(readMounts(""), real); slices.Contains(m.Options, "noexec") {
		return m.Dir
	}
	return ""
}

// labelOf returns the SELinux type of a file, such as bin_t; empty: it has none.
func labelOf(path string) string {
	buf := make([]byte, 256)
	n, err := unix.Getxattr(path, "security.selinux", buf)
	if err != nil {
		return ""
	}
	return selinuxType(string(buf[:n]))
}

// selinuxType returns bin_t for system_u:object_r:bin_t:s0.
func selinuxType(context string) string {
	parts := strings.Split(strings.TrimRight(context, "\x00"), ":")
	if len(parts) < 3 {
		return ""
	}
	return parts[2]
}
