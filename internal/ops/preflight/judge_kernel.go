package preflight

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

func judgeKernel(f *Facts, v *verdict) {
	if f.Kernel.NoPidfd {
		v.Add(f.unlessMember(), "use a distribution with Linux 5.3 or newer",
			"Linux %s has no pidfd_open, which podmaster needs to end the right processes", f.Kernel.Release)
	}
	if f.Kernel.NoUserNamespaces {
		v.Add(Warning, "unless your policy forbids them: sysctl -w user.max_user_namespaces=15000, the same in /etc/sysctl.d, then hactl bootstrap",
			"user namespaces are disabled: the units run without them, and are less isolated")
	}
}

func judgeCgroups(f *Facts, v *verdict) {
	if f.Kernel.CgroupV1 && !f.Kernel.KubeletTakesV1 && minor(f.Kubelet) > lastCgroup1 {
		v.Add(Warning, "boot with the kernel parameter systemd.unified_cgroup_hierarchy=1, or set failCgroupV1: false in kubelet's configuration",
			"kubelet %s does not start on this machine, which uses control groups of version 1; a master that runs no pods needs no kubelet", f.Kubelet)
	}
}

func judgeLocalPorts(f *Facts, v *verdict) {
	k := f.Kernel
	reserved := parseRanges(k.ReservedPorts)
	var all, open []int
	for _, p := range f.Ports {
		n := p.Port.Port
		if slices.Contains(all, n) {
			continue
		}
		all = append(all, n)
		if k.FirstPort <= n && n <= k.LastPort && !slices.ContainsFunc(reserved, func(r [2]int) bool { return r[0] <= n && n <= r[1] }) {
			open = append(open, n)
		}
	}
	if len(open) == 0 {
		return
	}
	want := formatRanges(all)
	if k.ReservedPorts != "" {
		want = k.ReservedPorts + "," + want
	}
	setting := "net.ipv4.ip_local_reserved_ports=" + want
	v.Add(Warning, fmt.Sprintf("sysctl -w %s, and the same line in /etc/sysctl.d/50-hactl.conf", setting),
		"outgoing connections may use this master's ports (%s), and then the components that listen there cannot start: net.ipv4.ip_local_port_range is %d to %d",
		formatRanges(open), k.FirstPort, k.LastPort)
}

// parseRanges parses "2379-2381,6443", the kernel's format.
func parseRanges(text string) [][2]int {
	var out [][2]int
	for part := range strings.SplitSeq(text, ",") {
		first, last, isRange := strings.Cut(strings.TrimSpace(part), "-")
		if !isRange {
			last = first
		}
		a, errA := strconv.Atoi(first)
		b, errB := strconv.Atoi(last)
		if errA == nil && errB == nil {
			out = append(out, [2]int{a, b})
		}
	}
	return out
}

// formatRanges formats ports for parseRanges, combining adjacent ones.
func formatRanges(ports []int) string {
	sorted := slices.Sorted(slices.Values(ports))
	var parts []string
	for i := 0; i < len(sorted); {
		j := i
		for j+1 < len(sorted) && sorted[j+1] == sorted[j]+1 {
			j++
		}
		part := strconv.Itoa(sorted[i])
		if j > i {
			part += "-" + strconv.Itoa(sorted[j])
		}
		parts = append(parts, part)
		i = j + 1
	}
	return strings.Join(parts, ",")
}
