package worker

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/linux"
	"github.com/hactl/hactl/internal/base/ondisk"
	"github.com/hactl/hactl/internal/config/layout"
)

// The files that systemd reads at boot. Without a number they come after the numbered ones, such as
// 99-sysctl.conf, and so win.
const (
	sysctlFile  = "/etc/sysctl.d/hactl-node.conf"
	modulesFile = "/etc/modules-load.d/hactl-node.conf"
	sysctlMark  = "# Made by hactl for this node's pods; hactl leave removes it.\n"
)

const (
	bridgeModule = "br_netfilter"
	bridgeIPv4   = "net/bridge/bridge-nf-call-iptables"
	bridgeIPv6   = "net/bridge/bridge-nf-call-ip6tables"
	forwardIPv4  = "net/ipv4/ip_forward"
	forwardIPv6  = "net/ipv6/conf/all/forwarding"
	acceptRA     = "/accept_ra"
)

// kernelNeeds is what a node's pods need of the kernel.
type kernelNeeds struct {
	IPv4, IPv6 bool   // the families of their addresses
	Interface  string // the one with the node's address
}

// sysctls has the previous values of the settings that hactl has changed, by their path in /proc/sys.
type sysctls map[string]string

func procFile(l layout.Layout, key string) string { return filepath.Join(l.Under("/proc/sys"), key) }

func readSysctl(l layout.Layout, key string) (string, error) {
	text, err := os.ReadFile(procFile(l, key))
	return strings.TrimSpace(string(text)), err
}

// wantedSysctl returns a setting's value on a node. With accept_ra 1, a machine that forwards ignores router
// advertisements, and loses its default route.
func wantedSysctl(key string) string {
	if strings.HasSuffix(key, acceptRA) {
		return "2"
	}
	return "1"
}

// sysctlKeys returns the settings for n, in the order in which they must be set. It changes nothing.
func sysctlKeys(l layout.Layout, n kernelNeeds, before sysctls) (keys []string) {
	if n.IPv6 {
		for key := range before {
			if strings.HasSuffix(key, acceptRA) {
				keys = append(keys, key)
			}
		}
		if forwards, _ := readSysctl(l, forwardIPv6); forwards == "0" {
			for _, name := range append(advertised(l), n.Interface) {
				if value, _ := readSysctl(l, "net/ipv6/conf/"+name+acceptRA); value == "1" {
					keys = append(keys, "net/ipv6/conf/"+name+acceptRA)
				}
			}
		}
		slices.Sort(keys)
		keys = append(slices.Compact(keys), forwardIPv6, bridgeIPv6)
	}
	if n.IPv4 {
		keys = append(keys, forwardIPv4, bridgeIPv4)
	}
	return keys
}

// advertised lists the interfaces with a route from a router advertisement. Others, such as those of
// pods, must not begin to accept one.
func advertised(l layout.Layout) (names []string) {
	routes, _ := os.ReadFile(l.Under("/proc/net/ipv6_route")) // without the file there are none
	for line := range strings.Lines(string(routes)) {
		if f := strings.Fields(line); len(f) == 10 {
			if flags, err := strconv.ParseUint(f[8], 16, 32); err == nil && flags&linux.RTF_ADDRCONF != 0 {
				names = append(names, f[9])
			}
		}
	}
	return names
}

// applySysctls makes the machine forward and filter its pods' packets, now and after every boot. Before it
// changes a setting, it calls save with all previous values, which undoSysctls and the next call need.
func applySysctls(ctx context.Context, l layout.Layout, n kernelNeeds, before sysctls, save func(sysctls) error) error {
	if err := loadBridge(ctx, l); err != nil {
		return err
	}
	keys, text, all := sysctlKeys(l, n, before), sysctlMark, sysctls{}
	maps.Copy(all, before)
	var change []string
	for _, key := range keys {
		value, err := readSysctl(l, key)
		switch {
		case errors.Is(err, fs.ErrNotExist) && strings.HasSuffix(key, acceptRA):
			continue // the interface is gone
		case err != nil:
			return exitcode.Errorf(exitcode.Unhealthy, "pods need the kernel's setting %s: %w", key, err).WithHint("enable this address family in the kernel")
		case value != wantedSysctl(key):
			change = append(change, key)
			if _, known := all[key]; !known {
				all[key] = value
			}
		}
		text += fmt.Sprintf("%s = %s\n", key, wantedSysctl(key)) // with slashes, since an interface's name may have dots
	}
	if err := save(all); err != nil {
		return err
	}
	for path, text := range map[string]string{sysctlFile: text, modulesFile: sysctlMark + bridgeModule + "\n"} {
		if err := atomicfile.MkdirWrite(l.Under(path), []byte(text), 0o644, 0o755); err != nil {
			return err
		}
	}
	for _, key := range change {
		if err := os.WriteFile(procFile(l, key), []byte(wantedSysctl(key)+"\n"), 0o644); err != nil {
			return err
		}
	}
	return nil
}

// loadBridge loads br_netfilter, unless it is loaded or built in. Without it, a pod cannot reach a
// Service whose backend is on its own node.
func loadBridge(ctx context.Context, l layout.Layout) error {
	if _, err := readSysctl(l, bridgeIPv4); err == nil || l.Root != "" {
		return nil
	}
	if out, err := exec.CommandContext(ctx, "modprobe", bridgeModule).CombinedOutput(); err != nil {
		return exitcode.Errorf(exitcode.Unhealthy, "modprobe %s: %w: %s", bridgeModule, err, strings.TrimSpace(string(out))).
			WithHint("install the running kernel's modules, or load it on the host of this container; then run the same command again")
	}
	return nil
}

// undoSysctls removes the files, and restores the settings that still have hactl's value. The module stays
// loaded, since others may use it.
func undoSysctls(l layout.Layout, before sysctls) error {
	for _, path := range []string{sysctlFile, modulesFile} {
		if err := ondisk.Remove(l.Under(path)); err != nil {
			return err
		}
	}
	keys := slices.Sorted(maps.Keys(before))
	if i := slices.Index(keys, forwardIPv6); i > 0 { // before any accept_ra
		keys[0], keys[i] = keys[i], keys[0]
	}
	for _, key := range keys {
		if value, _ := readSysctl(l, key); value == wantedSysctl(key) {
			if err := os.WriteFile(procFile(l, key), []byte(before[key]+"\n"), 0o644); err != nil {
				return err
			}
		}
	}
	return nil
}
