package preflight

import (
	"regexp"
	"slices"
)

// lookWatchdogs returns how many watchdog devices the machine has, or can get by loading softdog.
func lookWatchdogs(root files) int {
	n := len(root.glob("/dev/watchdog[0-9]*"))
	loadable := moduleNames(root, "/lib/modules/"+root.text("/proc/sys/kernel/osrelease")+"/modules.dep")
	if !root.container() && !root.has("/sys/module/softdog") && slices.Contains(loadable, "softdog") && forbidder(root, "softdog") == "" {
		n++
	}
	return n
}

var softNobootOption = regexp.MustCompile(`(?m)^[^#\n]*\bsoftdog\b.*\bsoft[_-]noboot=[1-9]`)

// lookSoftNoboot returns the file that tells softdog not to reset the machine, if any. sysfs does not show that option.
func lookSoftNoboot(root files) string {
	for _, file := range root.glob("/proc/cmdline", "/etc/modprobe.d/*.conf", "/run/modprobe.d/*.conf",
		"/usr/local/lib/modprobe.d/*.conf", "/lib/modprobe.d/*.conf") {
		if softNobootOption.MatchString(root.text(file)) {
			return file
		}
	}
	return ""
}

func (w worker) judgeFencing(_ *Facts, v *verdict) {
	if w.softNoboot != "" { // a fenceHook does not help: it is not run for a node that seems to have fenced itself
		v.Add(Warning, "remove that option, and reboot",
			"%s sets soft_noboot, so softdog never resets this node: if fencing relies on it, a pod can run twice", w.softNoboot)
	}
	if c := w.cfg.Cluster; c != nil && len(c.FenceHook) > 0 {
		return
	}
	const so = ", so this node cannot fence itself: without a fenceHook, its StatefulSets' pods stay when it is lost"
	switch {
	case w.watchdogs == 0:
		v.Add(Warning, "install the kernel module softdog, or give the machine a watchdog device", "there is no watchdog device"+so)
	case w.cfg.Settings["cgroupsPerQOS"] == false:
		v.Add(Warning, "remove that from /etc/hactl/kubelet.yaml", "the kubelet has cgroupsPerQOS: false"+so)
	}
}
