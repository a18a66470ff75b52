package preflight

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// maskSwap keeps systemd from activating any swap at boot, whether it is in fstab, a unit or a generator's.
const maskSwap = "systemctl mask swap.target"

// swapServices run swapon themselves.
var swapServices = []string{"dphys-swapfile", "zramswap", "zram-config", "armbian-zram-config"}

// bootSwap is something that turns swap on at boot.
type bootSwap struct {
	source, fix string
	unsure      bool
}

func lookBootSwap(root files) (all []bootSwap) {
	if root.container() { // systemd ignores swap there
		return nil
	}
	for _, name := range swapServices {
		enabled := len(root.glob("/etc/systemd/system/*.wants/"+name+".service")) > 0 && !masked(root, name+".service")
		turnedOff := enabled && name == "armbian-zram-config" && strings.Contains(root.text("/etc/default/"+name), "\nSWAP=false")
		if enabled && !turnedOff {
			all = append(all, bootSwap{source: name + ".service", fix: "systemctl disable " + name})
		}
	}
	if masked(root, "swap.target") {
		return all
	}
	fstab, mentioned := fstabSwap(root)
	generated, units := false, len(all)
	for _, link := range root.glob("/run/systemd/generator*/swap.target.*/*.swap", "/etc/systemd/system/swap.target.*/*.swap") {
		name := filepath.Base(link)
		// The generators' units are those of the last daemon-reload, and fstab may have changed since.
		fromFstab := strings.Contains(root.text(filepath.Join(link, "../..", name)), "SourcePath=/etc/fstab")
		generated = generated || fromFstab
		switch {
		case masked(root, name):
		case !fromFstab:
			all = append(all, bootSwap{source: name, fix: maskSwap})
		case fstab:
			all = append(all, bootSwap{source: "/etc/fstab", fix: maskSwap})
		}
	}
	if fstab && !generated {
		all = append(all, bootSwap{source: "/etc/fstab", fix: maskSwap})
	}
	// systemd-gpt-auto-generator takes the root disk's swap partitions as soon as fstab mentions none.
	if !mentioned && len(all) == units && slices.ContainsFunc(root.glob("/run/udev/data/b*"), func(file string) bool {
		device := root.text(file)
		return strings.Contains(device, "ID_PART_ENTRY_TYPE=0657fd6d-a4ab-43c4-84e5-0933c84b4f4f") && strings.Contains(device, "ID_FS_TYPE=swap")
	}) {
		all = append(all, bootSwap{source: "a GPT swap partition", fix: maskSwap, unsure: true})
	}
	return slices.Compact(all)
}

// fstabSwap reports whether fstab turns swap on at boot, and whether it mentions any.
func fstabSwap(root files) (on, mentioned bool) {
	for _, row := range root.rows("/etc/fstab") {
		if len(row) < 3 || row[2] != "swap" {
			continue
		}
		noauto := len(row) > 3 && slices.Contains(strings.Split(row[3], ","), "noauto")
		gone := strings.HasPrefix(row[0], "/") && !strings.HasPrefix(row[0], "/dev/") && !root.has(row[0])
		atBoot := !noauto && !gone
		on, mentioned = on || atBoot, true
	}
	return on, mentioned
}

func masked(root files, unit string) bool {
	target, _ := os.Readlink(filepath.Join(string(root), "/etc/systemd/system", unit))
	return target == os.DevNull
}

func (w worker) judgeSwap(f *Facts, v *verdict) {
	if w.cfg.Swap {
		return
	}
	const allow = "; or set failSwapOn: false in /etc/hactl/kubelet.yaml"
	var sources, fixes []string
	level, verb := Warning, "may return"
	for _, s := range w.bootSwap {
		sources, fixes = append(sources, s.source), append(fixes, s.fix)
		if !s.unsure {
			level, verb = w.unlessJoined(), "returns"
		}
	}
	fixes = slices.Compact(fixes)
	switch {
	case f.MemoryErr == nil && f.Swap > 0:
		v.Add(Error, strings.Join(append([]string{"swapoff -a"}, fixes...), " && ")+allow, "swap is on (%s), with which kubelet does not start", size(f.Swap))
	case len(sources) > 0:
		v.Add(level, strings.Join(fixes, " && ")+allow, "swap is off, but %s at boot (%s), and then kubelet does not start", verb, strings.Join(sources, ", "))
	}
}
