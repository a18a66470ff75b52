package worker

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/mounts"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/kube/cri"
	"github.com/hactl/hactl/internal/ops/preflight"
	"github.com/hactl/hactl/internal/ops/worker/containerd"
	"github.com/hactl/hactl/internal/units"
)

// This file is what a node of a cluster with joining.Settings gets besides its kubelet.

const (
	containerdUnit = "containerd.service"
	networkDir     = "/etc/cni/net.d"
	networkFile    = networkDir + "/10-hactl.conflist"
	linkFile       = "/etc/systemd/network/10-hactl-flannel.link"
)

// flannelLink keeps udev from changing the address that flannel has announced. It also turns checksum
// offload off, which corrupts VXLAN packets on some kernels and VMware guests (flannel-io/flannel#1279).
const flannelLink = kubeletMark + `
[Match]
OriginalName=flannel*

[Link]
MACAddressPolicy=none
TransmitChecksumOffload=false
`

// prepare gives the kernel and the container runtime what pods need.
func (r *run) prepare(ctx context.Context) (string, error) {
	l := r.cfg.Layout
	r.record.Settings, r.record.Pending = r.settings.For(r.record.Node), true
	err := applySysctls(ctx, l, r.kernelNeeds(), r.record.Kernel, func(before sysctls) error {
		r.record.Kernel = before
		return r.record.write(l)
	})
	if err == nil {
		err = r.tuneKernel(ctx)
	}
	if err == nil {
		err = r.linkPlugins()
	}
	if err == nil && r.settings.Network {
		err = r.place(l.Under(linkFile), []byte(flannelLink), 0o644, kubeletMark)
	}
	var edit *containerd.Edit
	if err == nil {
		edit, err = r.planRuntime()
	}
	if err == nil {
		err = r.configureRuntime(ctx, edit)
	}
	if err != nil {
		return "", err
	}
	about, err := r.askRuntime(ctx)
	if err == nil {
		r.warnOfCgroupfs()
		r.pullSandbox(ctx, edit)
	}
	return "forwarding and bridge filtering are on; " + about, err
}

// warnOfCgroupfs warns of a driver that the administrator may never have chosen.
func (r *run) warnOfCgroupfs() {
	if _, err := os.Stat(r.cfg.Layout.Under("/sys/fs/cgroup/cgroup.controllers")); err == nil && r.driver == cri.Cgroupfs {
		r.Say("warning: with systemd and cgroup v2, the cgroupfs driver can make a node unstable. " +
			"hactl keeps SystemdCgroup = false, which containerd config default also writes\n" +
			"  try: unless you chose it, drain the node, change the driver to systemd, run the same command again, and reboot")
	}
}

func (r *run) kernelNeeds() kernelNeeds {
	has := func(is4 bool) bool {
		return slices.ContainsFunc(r.settings.Ranges, func(p netip.Prefix) bool { return p.Addr().Is4() == is4 })
	}
	return kernelNeeds{IPv4: has(true), IPv6: has(false), Interface: r.iface}
}

// linkPlugins adds hactl-node's CNI plugins to the usual directory. Those that are there stay.
func (r *run) linkPlugins() error {
	l := r.cfg.Layout
	if missing := preflight.MissingPlugins(l); r.settings.Network && len(missing) > 0 {
		return exitcode.Errorf(exitcode.Unhealthy, "the pod network needs the CNI plugins %s, which are not in %s", strings.Join(missing, ", "), layout.CNIPlugins).
			WithHint("install the package hactl-node; then run the same command again")
	}
	own, _ := os.ReadDir(l.Under(layout.PackagedCNIPlugins)) // the package may not be installed
	for _, p := range own {
		if err := os.MkdirAll(l.Under(layout.CNIPlugins), 0o755); err != nil {
			return err
		}
		err := os.Symlink(filepath.Join(l.Under(layout.PackagedCNIPlugins), p.Name()), filepath.Join(l.Under(layout.CNIPlugins), p.Name()))
		if err != nil && !errors.Is(err, fs.ErrExist) {
			return err
		}
	}
	return nil
}

// planRuntime returns the changes to containerd's configuration; nil if the runtime is another one.
func (r *run) planRuntime() (*containerd.Edit, error) {
	l := r.cfg.Layout
	if r.record.Socket != l.Under(cri.Sockets()[0]) {
		return nil, nil
	}
	// The pods of a running node keep their cgroup driver, and a network of the administrator's keeps
	// its plugins.
	n := containerd.Needs{Pause: r.settings.Pause, SystemdCgroup: !r.wasNode}
	if networks, _ := filepath.Glob(filepath.Join(l.Under(networkDir), "*.conf*")); r.settings.Network || len(networks) == 0 {
		n.PluginDir = layout.CNIPlugins
	}
	if err := r.addSources(&n); err != nil {
		return nil, err
	}
	return containerd.Plan(l, n, r.record.Containerd)
}

func (r *run) configureRuntime(ctx context.Context, edit *containerd.Edit) error {
	if edit == nil {
		if !r.settings.Images().IsZero() || r.settings.Proxy.URL != "" {
			r.Say("warning: hactl only configures the distribution's containerd: give this runtime the images and proxy of cluster.yaml yourself")
		}
		return nil
	}
	r.record.Containerd = edit.Record
	if err := r.record.write(r.cfg.Layout); err != nil {
		return err
	}
	if err := edit.Apply(); err != nil {
		return err
	}
	if len(edit.Changes) > 0 {
		r.Say("containerd: %s", strings.Join(edit.Changes, "; "))
		if edit.Record.Original != "" {
			r.Say("the previous %s is kept as %s", containerd.ConfigFile, edit.Record.Original)
		}
	}
	return r.refreshRuntime(ctx)
}

// refreshRuntime restarts containerd if it runs with an older configuration. Its containers keep running.
func (r *run) refreshRuntime(ctx context.Context) error {
	s, err := r.cfg.Host.State(ctx, containerdUnit)
	outdated := func() bool {
		return s.Active == units.Active && changedSince(s.Since, r.record.Containerd.ReadAtStart(r.cfg.Layout)...)
	}
	if current := err == nil && !outdated(); current || errors.Is(err, units.ErrNoUnit) {
		return nil
	}
	if err == nil && r.record.Containerd.Proxy {
		err = r.cfg.Host.Install(ctx, nil) // makes systemd read the drop-ins
	}
	if err == nil {
		err = r.cfg.Host.Restart(ctx, containerdUnit, false)
	}
	if err != nil {
		return exitcode.Errorf(exitcode.Failed, "containerd does not start with %s: %w", containerd.ConfigFile, err).WithHint("journalctl -u containerd")
	}
	return nil
}

// unprepare undoes prepare, and removes what the built-in network and kube-proxy have left.
func (r *run) unprepare(ctx context.Context) (string, error) {
	l := r.cfg.Layout
	if r.record.Settings.Network {
		if err := r.removeNetwork(ctx); err != nil {
			return "", err
		}
	}
	links, _ := filepath.Glob(filepath.Join(l.Under(layout.CNIPlugins), "*"))
	for _, link := range links {
		if to, _ := os.Readlink(link); filepath.Dir(to) == l.Under(layout.PackagedCNIPlugins) {
			if err := os.Remove(link); err != nil {
				return "", err
			}
		}
	}
	if err := errors.Join(r.untuneKernel(ctx), undoSysctls(l, r.record.Kernel)); err != nil {
		return "", err
	}
	kept, err := containerd.Undo(l, r.record.Containerd)
	if err == nil && r.record.Containerd != (containerd.Record{}) {
		err = r.refreshRuntime(ctx)
	}
	if err != nil {
		return "", err
	}
	note := "the kernel's and containerd's settings are as before"
	if kept {
		note = fmt.Sprintf("the kernel's settings are as before; %s stays, since it was edited", containerd.ConfigFile)
	}
	r.record.Kernel, r.record.Containerd = nil, containerd.Record{}
	return note, r.record.write(l)
}

// removeNetwork removes the node's part of the pod network. A bridge with the old address would keep pods
// from starting after the next join, and old rules would misdirect connections.
func (r *run) removeNetwork(ctx context.Context) error {
	l := r.cfg.Layout
	for _, path := range []string{linkFile, networkFile, "/run/cni/networks/hactl"} {
		if err := mounts.Remove(l.Under(path)); err != nil {
			return err
		}
	}
	if l.Root != "" {
		return nil // the kernel belongs to the real root
	}
	commands := []string{
		"ip link delete cni0", "ip link delete flannel.1", "ip link delete flannel-v6.1",
		"nft delete table ip kube-proxy", "nft delete table ip6 kube-proxy", "nft delete table inet kube-network-policies",
	}
	for _, program := range []string{"iptables-nft", "ip6tables-nft"} {
		commands = append(commands, program+" -t nat -F FLANNEL-POSTRTG", program+" -F FLANNEL-FWD")
	}
	for _, command := range commands {
		argv := strings.Fields(command)
		_ = exec.CommandContext(ctx, argv[0], argv[1:]...).Run() // most nodes have only some of them, and none survives a reboot
	}
	return ctx.Err()
}
