package preflight

import (
	"slices"
	"strings"
)

// lastCgroup1 is the last minor release whose kubelet starts with control groups of version 1 by
// default.
const lastCgroup1 = 34

// cgroups says where the controllers are that the kubelet and the runtime need for every pod.
type cgroups struct {
	missing []string // in no hierarchy
	onlyV1  []string // bound to a hierarchy of version 1
	cmdline string   // the file with a Raspberry Pi's kernel parameters; empty: this is none
}

func lookCgroups(root files) (c cgroups) {
	own := root.text("/proc/self/cgroup")
	if own == "" {
		return c
	}
	var v1 []string
	for line := range strings.Lines(own) { // such as 3:cpu,cpuacct:/
		if parts := strings.Split(line, ":"); len(parts) > 2 {
			v1 = append(v1, strings.Split(parts[1], ",")...)
		}
	}
	v2 := strings.Fields(root.text("/sys/fs/cgroup/cgroup.controllers"))
	for _, name := range []string{"cpu", "memory", "pids"} {
		if slices.Contains(v1, name) {
			c.onlyV1 = append(c.onlyV1, name)
		} else if !slices.Contains(v2, name) {
			c.missing = append(c.missing, name)
		}
	}
	if found := root.glob("/boot/firmware/cmdline.txt", "/boot/firmware/current/cmdline.txt", "/boot/cmdline.txt"); len(found) > 0 {
		c.cmdline = found[0]
	}
	return c
}

func (w worker) judgeCgroups(f *Facts, v *verdict) {
	version, level := w.kubelet.Version, Error
	if version == "" && w.cfg.Cluster != nil { // the kubelet is yet to be installed
		version, level = w.cfg.Cluster.Kubernetes.Effective(), w.unlessJoined()
	}
	if f.Kernel.CgroupV1 && !w.cfg.Cgroup1 && minor(version) > lastCgroup1 {
		v.Add(level, "boot with systemd.unified_cgroup_hierarchy=1, or set failCgroupV1: false in /etc/hactl/kubelet.yaml",
			"this machine uses control groups of version 1, with which kubelet %s does not start", version)
	}
	missing := w.cgroups.missing
	if !f.Kernel.CgroupV1 && !w.cfg.Cgroup1 { // the kubelet will only look at version 2
		missing = slices.Concat(missing, w.cgroups.onlyV1)
	}
	if len(missing) == 0 || w.cfg.Settings["cgroupsPerQOS"] == false { // with that, the user has given up pods' limits
		return
	}
	fix := "remove cgroup_disable from the kernel's parameters (/proc/cmdline), or use the distribution's standard kernel; then reboot"
	switch {
	case w.container:
		fix = "give this container a host with cgroup v2, and delegate the controllers to it"
	case w.cgroups.cmdline != "":
		fix = "add cgroup_enable=memory to the end of the line in " + w.cgroups.cmdline + ", and reboot"
	}
	v.Add(w.unlessJoined(), fix, "no pod can start, because these cgroup controllers are off: %s", strings.Join(missing, ", "))
}
