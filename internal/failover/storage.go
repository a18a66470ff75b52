package failover

import (
	"regexp"
	"slices"

	corev1 "k8s.io/api/core/v1"
)

// Storage says where a pod keeps what outlives it. Of several volumes, the greatest value counts.
type Storage int

// The kinds of storage.
const (
	NoVolume      Storage = iota // nowhere, or it only reads what many nodes may mount
	NetworkVolume                // on a volume that another node may mount; also one of which nothing is known
	HostPath                     // in a directory of its node, so elsewhere it would start empty
	LocalVolume                  // on a volume that binds it to its node
)

// systemPath matches what every node has, such as its time zone and its CAs.
var systemPath = regexp.MustCompile(`^/(dev|proc|sys|(usr/)?lib/modules|` +
	`etc/(localtime|timezone|machine-id|os-release|ssl/certs|ca-certificates|pki/(ca-trust|tls/certs))|usr/share/(zoneinfo|ca-certificates))(/|$)`)

// storageOf also reports whether any of that storage is more than a hostPath in the pod itself.
func storageOf(p *corev1.Pod, volumes map[string]*corev1.PersistentVolume) (all Storage, persistent bool) {
	for _, v := range p.Spec.Volumes {
		s, written := NetworkVolume, mountsWritable(p, v.Name)
		switch {
		case v.EmptyDir != nil || v.Ephemeral != nil || v.ConfigMap != nil || v.Secret != nil || v.Projected != nil || v.DownwardAPI != nil || v.Image != nil,
			v.NFS != nil && !written, v.NFS != nil && v.NFS.ReadOnly,
			v.CSI != nil && !written, v.CSI != nil && v.CSI.ReadOnly != nil && *v.CSI.ReadOnly,
			v.HostPath != nil && !written && systemPath.MatchString(v.HostPath.Path):
			s = NoVolume
		case v.HostPath != nil:
			s = HostPath
		case v.PersistentVolumeClaim != nil:
			s = storageOn(volumes[v.PersistentVolumeClaim.ClaimName], p.Spec.NodeName, written && !v.PersistentVolumeClaim.ReadOnly)
		}
		beyondHostPath := s != NoVolume && v.HostPath == nil
		all, persistent = max(all, s), persistent || beyondHostPath
	}
	return all, persistent
}

func mountsWritable(p *corev1.Pod, volume string) bool {
	return slices.ContainsFunc(slices.Concat(p.Spec.InitContainers, p.Spec.Containers), func(c corev1.Container) bool {
		return slices.ContainsFunc(c.VolumeMounts, func(m corev1.VolumeMount) bool { return m.Name == volume && !m.ReadOnly }) ||
			slices.ContainsFunc(c.VolumeDevices, func(d corev1.VolumeDevice) bool { return d.Name == volume })
	})
}

func storageOn(v *corev1.PersistentVolume, node string, written bool) Storage {
	if v == nil {
		return NetworkVolume
	}
	readOnly := slices.Equal(v.Spec.AccessModes, []corev1.PersistentVolumeAccessMode{corev1.ReadOnlyMany})
	shared := readOnly || slices.Contains(v.Spec.AccessModes, corev1.ReadWriteMany)
	switch {
	case onlyOn(v.Spec.NodeAffinity, node):
		return LocalVolume
	case v.Spec.HostPath != nil && v.Spec.NodeAffinity == nil: // nothing says that other nodes have the same directory
		return HostPath
	case shared && !written:
		return NoVolume
	}
	return NetworkVolume
}

// onlyOn reports whether an affinity names nothing but this node. Drivers of local disks use labels of their own for that.
func onlyOn(a *corev1.VolumeNodeAffinity, node string) bool {
	if a == nil || a.Required == nil || len(a.Required.NodeSelectorTerms) != 1 {
		return false
	}
	term := a.Required.NodeSelectorTerms[0]
	return slices.ContainsFunc(slices.Concat(term.MatchExpressions, term.MatchFields), func(r corev1.NodeSelectorRequirement) bool {
		namesNode := r.Key == corev1.LabelHostname || slices.Contains(r.Values, node)
		return r.Operator == corev1.NodeSelectorOpIn && len(r.Values) == 1 && namesNode
	})
}
