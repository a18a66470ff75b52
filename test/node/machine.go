package node

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/hactl/hactl/test/hosts"
	"github.com/hactl/hactl/test/programs"
)

// EquipMachines makes a lab's hosts into machines on which the package hactl-node can be installed
// and hactl does the rest: they have its dependencies, curl, a gateway and control groups.
func EquipMachines(cfg *hosts.Config) {
	equipRuntime(cfg)
	cfg.Packages = append(cfg.Packages, "apt", "conntrack", "curl", "iptables", "kmod", "nftables")
	cfg.Routed, cfg.CgroupV1 = true, true
}

// EquipPackage lets the hosts see the programs of hactl-node, as if it was installed, with the kubelet
// of a set such as programs.Node. It builds those that are not in the cache.
func EquipPackage(ctx context.Context, cfg *hosts.Config, set func(root string) (programs.Set, error)) error {
	const installed = "/usr/libexec/hactl/node/"
	kubelet, _, err := programs.Find(ctx, set)
	if err != nil {
		return err
	}
	plugins, _, err := programs.Find(ctx, programs.CNI)
	cfg.Binds = append(cfg.Binds,
		hosts.Bind{Source: filepath.Join(kubelet, "kubelet"), Target: installed + "kubelet"},
		hosts.Bind{Source: plugins, Target: installed + "cni"})
	return err
}

// Adapt writes the settings that a kubelet and containerd need because their machine, which
// EquipMachines has equipped, is a container. It writes nothing that hactl is to write.
func Adapt(ctx context.Context, h *hosts.Host) error {
	hybrid, err := hasV1(ctx, h)
	if err != nil {
		return err
	}
	files := labFiles()
	runtime, kubelet := noCgroups, noLimits
	if hybrid {
		runtime, kubelet = "", ""
		files = append(files, text("/usr/local/sbin/lab-cgroups", cgroupsScript, 0o755),
			text("/etc/systemd/system/"+Kubelet+".d/zz-lab.conf", cgroupsDropIn, 0o644),
			text("/etc/systemd/system/"+Runtime+".d/zz-lab.conf", cgroupsDropIn+belowControlPlane, 0o644))
	}
	files = append(files,
		text("/etc/containerd/config.toml", fmt.Sprintf(containerdConfig, runtime), 0o644),
		text(ownConfig, "cgroupDriver: cgroupfs\n"+kubelet+labConfig, 0o644))
	if err := write(ctx, h, files); err != nil {
		return err
	}
	_, err = h.Exec(ctx, "sh", "-c", "systemctl daemon-reload && systemctl try-restart containerd")
	return err
}

// CanPausePods returns an error if Adapt cannot give the host's pods control groups of their own.
func CanPausePods(ctx context.Context, h *hosts.Host) error {
	if hybrid, err := hasV1(ctx, h); hybrid || err != nil {
		return err
	}
	return errors.New("the lab's pods cannot be paused on a machine with only cgroup2, where their kubelets make no control groups: " +
		"boot it with systemd.unified_cgroup_hierarchy=0, or run make vm LAB='-run Pause'")
}

func hasV1(ctx context.Context, h *hosts.Host) (bool, error) {
	groups, err := h.ReadFile(ctx, "/proc/1/cgroup")
	return strings.Contains(string(groups), ":memory:"), err
}

// Where the machine's controllers belong to cgroup v1, a host's cgroup2 has none, so nothing could
// measure or limit a pod's memory. There the kubelet and containerd see the v1 hierarchies instead,
// and systemd keeps cgroup2. All their other mounts are shared with the host.
//
// They see the host's cgroup2 as "unified", so each pod also gets a group there, which can be frozen. Unlike
// the v1 freezer, that one holds no process through a power cut.
const (
	// The weight of hactl.slice has no effect either, so a burst of shims would starve the API server.
	belowControlPlane = "Nice=7\n"

	cgroupsDropIn = `[Service]
ExecStart=
ExecStart=/usr/bin/unshare --mount --propagation unchanged /usr/local/sbin/lab-cgroups %n
`
	cgroupsScript = `#!/bin/bash
set -eu
command=$(systemctl cat "$1" | sed -n '/lab-cgroups/d; s/^ExecStart=\(.\)/\1/p' | tail -n 1)
mount --make-rprivate /sys
umount --lazy /sys/fs/cgroup
mount -t tmpfs -o mode=755 tmpfs /sys/fs/cgroup
while IFS=: read -r _ controllers _; do
	case $controllers in "" | freezer | name=*) continue ;; esac
	mkdir "/sys/fs/cgroup/$controllers"
	mount -t cgroup -o "$controllers" cgroup "/sys/fs/cgroup/$controllers"
done </proc/1/cgroup
mkdir /sys/fs/cgroup/unified
mount -t cgroup2 cgroup2 /sys/fs/cgroup/unified
set +u
eval "exec $command"
`
)
