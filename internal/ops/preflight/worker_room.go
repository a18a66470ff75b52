package preflight

import (
	"regexp"
	"strconv"
	"strings"

	"k8s.io/apimachinery/pkg/api/resource"
)

// What a node needs beyond the kubelet's reservations and eviction thresholds, in bytes.
const (
	podsMemory   = 256 << 20 // the built-in network, kube-proxy and DNS request 220 MiB
	imagesSize   = 512 << 20 // an estimate for their images
	packagesSize = 512 << 20 // an estimate for the packages, if they are yet to be installed
)

// defaultEviction is the kubelet's DefaultEvictionHard (pkg/kubelet/eviction).
var defaultEviction = map[string]string{"memory.available": "100Mi", "nodefs.available": "10%", "imagefs.available": "15%"}

// setting returns a value in one of the maps of the kubelet's configuration; empty: it is not set.
func (c WorkerConfig) setting(field, key string) string {
	values, _ := c.Settings[field].(map[string]any)
	text, _ := values[key].(string)
	return text
}

// threshold returns below how many bytes of the capacity the kubelet evicts pods. As in the kubelet, an
// evictionHard of the user's replaces all defaults, unless it is to be merged.
func (c WorkerConfig) threshold(signal string, capacity uint64) uint64 {
	text := c.setting("evictionHard", signal)
	if text == "" && (c.Settings["evictionHard"] == nil || c.Settings["mergeDefaultEvictionSettings"] == true) {
		text = defaultEviction[signal]
	}
	number, relative := strings.CutSuffix(text, "%")
	if !relative {
		return bytesOf(text)
	}
	if percent, err := strconv.ParseFloat(number, 64); err == nil && percent > 0 && percent < 100 { // 100% turns it off, too
		return uint64(float64(capacity) * percent / 100)
	}
	return 0
}

// bytesOf returns 0 for an invalid quantity, which the kubelet reports itself.
func bytesOf(text string) uint64 {
	q, err := resource.ParseQuantity(text)
	if err != nil {
		return 0
	}
	return uint64(max(q.Value(), 0)) //nolint:gosec // not negative
}

// judgeMemory computes the node's allocatable memory. If that is negative, the kubelet exits.
func (w worker) judgeMemory(f *Facts, v *verdict) {
	c := w.cfg
	kept := bytesOf(c.setting("kubeReserved", "memory")) + bytesOf(c.setting("systemReserved", "memory")) + c.threshold("memory.available", f.Memory)
	if f.Memory == 0 || f.Memory >= kept+podsMemory {
		return
	}
	fix := "give the machine more memory, or lower kubeReserved, systemReserved or evictionHard in /etc/hactl/kubelet.yaml"
	if c.Master != nil {
		fix += noNode
	}
	v.Add(w.unlessJoined(), fix, "%s of memory is too little for a node: kubelet keeps %s from pods, and the add-ons' pods need %s", size(f.Memory), size(kept), size(podsMemory))
}

// disk is a file system that the kubelet watches.
type disk struct {
	signal, path string
	Volume
}

var containerdRoot = regexp.MustCompile(`(?m)^root\s*=\s*["'](/[^"']*)`)

func lookDisks(root files) []disk {
	all := []disk{{signal: "imagefs.available", path: "/var/lib/containerd"}, {signal: "nodefs.available", path: "/var/lib/kubelet"}}
	if m := containerdRoot.FindStringSubmatch(root.text("/etc/containerd/config.toml")); m != nil {
		all[0].path = m[1]
	} else if root.has("/etc/crio") {
		all[0].path = "/var/lib/containers/storage"
	}
	for i := range all {
		_, all[i].Volume = lookVolume(existing(string(root) + all[i].path))
	}
	return all
}

func (w worker) judgeDisks(_ *Facts, v *verdict) {
	coming := uint64(imagesSize)
	if w.cfg.Joined {
		coming = 0
	} else if w.cfg.Kubelet == "" {
		coming += packagesSize
	}
	for _, d := range w.disks {
		if least := w.cfg.threshold(d.signal, d.Size); d.Err == nil && least > 0 && d.Free < least+coming {
			v.Add(w.unlessJoined(), "free some space, or enlarge the disk and its file system (growpart); or lower evictionHard in /etc/hactl/kubelet.yaml",
				"%s of %s is free for %s, and a node needs %s: below %s (%s), kubelet starts no pods",
				size(d.Free), size(d.Size), d.path, size(least+coming), size(least), d.signal)
			return // both are usually on one file system
		}
		coming = 0 // images and packages are counted once
	}
}
