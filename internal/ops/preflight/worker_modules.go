package preflight

import (
	"path"
	"slices"
	"strings"
)

const bridgeModule = "br_netfilter"

// modules is what the running kernel lacks of the modules that a node needs.
type modules struct {
	missing  []string
	disabled []string // the files of modprobe.d that forbid one of the missing ones
	replaced bool     // the running kernel has loaded modules, but only another kernel's are installed
}

// neededModules lists those of containers' file systems, the built-in network, kube-proxy and bridge filtering.
func (c WorkerConfig) neededModules() (names []string) {
	if c.Prepares {
		names = append(names, "overlay", bridgeModule)
	}
	if c.Network || c.NFTables {
		names = append(names, "nf_tables")
	}
	if c.Network { // flannel and portmap use iptables-nft; nft_queue is for network policies
		names = append(names, "veth", "vxlan", "nft_compat", "nft_queue")
	}
	return names
}

// lookModules finds the modules that are neither built in, loaded nor loadable. A container, or a kernel
// without modules, has no list of them. There only br_netfilter is known, which is also the only one that
// the kernel does not load on demand.
func lookModules(root files, needed []string) (m modules) {
	release := root.text("/proc/sys/kernel/osrelease")
	dir := "/lib/modules/" + release
	listed := !root.container() && root.has(dir+"/modules.dep")
	m.replaced = !root.container() && !listed && root.text("/proc/modules") != "" && len(root.glob("/lib/modules/*/modules.dep")) > 0
	builtIn, loadable := moduleNames(root, dir+"/modules.builtin"), moduleNames(root, dir+"/modules.dep")
	for _, name := range needed {
		switch by := forbidder(root, name); {
		case root.has("/sys/module/" + name), slices.Contains(builtIn, name):
		case name == bridgeModule && root.has("/proc/sys/net/bridge/bridge-nf-call-iptables"):
		case listed && by != "":
			m.missing, m.disabled = append(m.missing, name), append(m.disabled, by)
		case listed && slices.Contains(loadable, name):
		case listed, m.replaced, name == bridgeModule && release != "":
			m.missing = append(m.missing, name)
		}
	}
	return m
}

// moduleNames reads a list whose lines begin like "kernel/drivers/net/vxlan/vxlan.ko.xz:".
func moduleNames(root files, list string) (names []string) {
	for _, row := range root.rows(list) {
		name, _, _ := strings.Cut(path.Base(row[0]), ".ko")
		names = append(names, name)
	}
	return names
}

// forbidder returns the file that keeps modprobe from loading a module, as hardening guides write it; empty:
// there is none.
func forbidder(root files, module string) string {
	for _, file := range root.glob("/etc/modprobe.d/*.conf") {
		for _, row := range root.rows(file) {
			if len(row) == 3 && row[0] == "install" && strings.ReplaceAll(row[1], "-", "_") == module &&
				slices.Contains([]string{"true", "false"}, path.Base(row[2])) {
				return file
			}
		}
	}
	return ""
}

func (w worker) judgeModules(f *Facts, v *verdict) {
	m := w.modules
	if len(m.missing) == 0 {
		return
	}
	fix := w.distribution.installModules()
	switch {
	case w.container:
		fix = "on the host of this container: modprobe " + bridgeModule + ", and add it to /etc/modules-load.d there"
	case m.replaced:
		fix = "reboot: the running kernel's modules were removed when another kernel was installed"
	case len(m.disabled) > 0:
		fix = "remove their install lines from " + strings.Join(slices.Compact(m.disabled), ", ")
	}
	v.Add(w.unlessJoined(), fix, "Linux %s cannot load %s, which pods need", f.Kernel.Release, strings.Join(m.missing, ", "))
}
