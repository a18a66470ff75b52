package preflight

import "slices"

// CheckFencing is the check for nodeFailover: fence.
const CheckFencing = "Fencing"

// lookWatchdogs returns how many watchdog devices the machine has, or can get by loading softdog.
func lookWatchdogs(root files) int {
	n := len(root.glob("/dev/watchdog[0-9]*"))
	loadable := moduleNames(root, "/lib/modules/"+root.text("/proc/sys/kernel/osrelease")+"/modules.dep")
	if !root.container() && !root.has("/sys/module/softdog") && slices.Contains(loadable, "softdog") && forbidder(root, "softdog") == "" {
		n++
	}
	return n
}

func (w worker) judgeFencing(_ *Facts, v *verdict) {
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
