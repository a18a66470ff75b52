package storage

import (
	"maps"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/volumes"
)

// warnFor is how long status says that a volume was given up.
const warnFor = 24 * time.Hour

// view is the cluster at one moment.
type view struct {
	config.LocalStorage
	now     time.Time
	volumes []*volumes.Volume
	reports map[string]volumes.Report
}

func (w view) state(v *volumes.Volume) volumes.State { return w.reports[v.Node()].Volumes[v.Name] }

// deleter returns who is to delete v. If that ends a kept volume, it also says why.
func (w view) deleter(v *volumes.Volume) (who, why string) {
	switch {
	case w.KeepDeleted == 0:
		return volumes.Provisioner, "addons.storage.keepDeleted is not set"
	case !v.Held() && v.Status.Phase == corev1.VolumeReleased: // the provisioner may have begun
		return volumes.Provisioner, ""
	case v.Kept() && w.now.Sub(v.Deleted()) >= w.KeepDeleted:
		return volumes.Provisioner, "addons.storage.keepDeleted is over"
	case v.Kept() && w.state(v).GiveUp:
		return volumes.Provisioner, "the disk of " + v.Node() + " is short of space"
	}
	return volumes.Keeper, ""
}

// specs returns what the nodes are to be told.
func (w view) specs() map[string]volumes.Spec {
	specs := map[string]volumes.Spec{}
	if !w.Tended() {
		return specs
	}
	for node, r := range w.reports {
		if w.now.Sub(r.GivenUpAt) < warnFor { // the report outlasts the node's last volume
			specs[node] = volumes.Spec{}
		}
	}
	for _, v := range w.volumes {
		s := specs[v.Node()]
		s.Volumes = append(s.Volumes, volumes.Entry{Name: v.Name, Claim: v.Claim(), Path: v.Path(), Deleted: v.Deleted()})
		specs[v.Node()] = s
	}
	return specs
}

// summary returns the volumes' part of the status.
func (w view) summary() *status.Volumes {
	s := &status.Volumes{}
	for _, v := range w.volumes {
		if v.Kept() {
			s.Kept++
			s.KeptBytes += w.state(v).Bytes
		}
	}
	for _, node := range slices.Sorted(maps.Keys(w.reports)) {
		if r := w.reports[node]; w.now.Sub(r.GivenUpAt) < warnFor {
			s.Problems = append(s.Problems, status.VolumeProblem{Code: status.CodeVolumeGivenUp, Claim: r.GivenUp, Node: node})
		}
	}
	return s
}

// traces reports whether a Controller has been at work.
func (w view) traces() bool {
	return len(w.reports) > 0 || slices.ContainsFunc(w.volumes, (*volumes.Volume).Held)
}
