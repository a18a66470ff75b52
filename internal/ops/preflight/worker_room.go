package preflight

import "github.com/hactl/hactl/internal/kube/eviction"

// What a node needs beyond the kubelet's reservations and eviction thresholds, in bytes.
const (
	podsMemory   = 256 << 20 // the built-in network, kube-proxy and DNS request 220 MiB
	imagesSize   = 512 << 20 // an estimate for their images
	packagesSize = 512 << 20 // an estimate for the packages, if they are yet to be installed
)

// judgeMemory computes the node's allocatable memory. If that is negative, the kubelet exits.
func (w worker) judgeMemory(f *Facts, v *verdict) {
	c, s := w.cfg, eviction.Settings(w.cfg.Settings)
	kept := s.Bytes("kubeReserved", "memory", 0) + s.Bytes("systemReserved", "memory", 0) + s.Hard("memory.available", f.Memory)
	if f.Memory == 0 || f.Memory >= kept+podsMemory {
		return
	}
	fix := "give the machine more memory, or lower kubeReserved, systemReserved or evictionHard in /etc/hactl/kubelet.yaml"
	if c.Master != nil {
		fix += noNode
	}
	v.Add(w.unlessJoined(), fix, "%s of memory is too little for a node: kubelet keeps %s from pods, and the add-ons' pods need %s",
		size(f.Memory), size(kept), size(podsMemory))
}

// disk is a file system that the kubelet watches.
type disk struct {
	signal, path string
	Volume
}

func lookDisks(root files) []disk {
	all := []disk{{signal: "imagefs.available", path: eviction.ImageDir(string(root))}, {signal: "nodefs.available", path: "/var/lib/kubelet"}}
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
		if least := eviction.Settings(w.cfg.Settings).Hard(d.signal, d.Size); d.Err == nil && least > 0 && d.Free < least+coming {
			v.Add(w.unlessJoined(), "free some space, or enlarge the disk and its file system (growpart); or lower evictionHard in /etc/hactl/kubelet.yaml",
				"%s of %s is free for %s, and a node needs %s: below %s (%s), kubelet starts no pods",
				size(d.Free), size(d.Size), d.path, size(least+coming), size(least), d.signal)
			return // both are usually on one file system
		}
		coming = 0 // images and packages are counted once
	}
}
