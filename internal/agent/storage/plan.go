package storage

import (
	"cmp"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/volumes"
	"github.com/hactl/hactl/internal/volumes/barrier"
	"github.com/hactl/hactl/internal/volumes/restic"
)

// warnFor is how long status says that a volume was given up.
const warnFor = 24 * time.Hour

// view is the cluster at one moment.
type view struct {
	config.LocalStorage
	now      time.Time
	restored time.Time // the control plane, which has then forgotten any undelete since its backup
	volumes  []*volumes.Volume
	reports  map[string]volumes.Report
	optedOut map[string]bool

	// Only the master that writes has these.
	published map[string]volumes.Spec
	access    *volumes.Backup
	keys      []string // the recovery keys
}

// protects reports whether v should have copies.
func (w view) protects(v *volumes.Volume) bool {
	return w.Backup.On() && v.InUse() && !w.optedOut[v.Claim()]
}

func (w view) state(v *volumes.Volume) volumes.State { return w.reports[v.Node()].Volumes[v.Name] }

// deleter returns who is to delete v. If that ends a kept volume, it also says why.
func (w view) deleter(v *volumes.Volume) (who, why string) {
	switch {
	case w.KeepDeleted == 0:
		return volumes.Provisioner, "addons.storage.keepDeleted is not set"
	case !v.Held() && v.Status.Phase == corev1.VolumeReleased: // the provisioner may have begun
		return volumes.Provisioner, ""
	case v.Kept() && min(w.now.Sub(v.Deleted()), w.now.Sub(w.restored)) >= w.KeepDeleted:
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
		if w.now.Sub(r.GivenUpAt) < warnFor || w.Backup.On() { // the report outlasts the node's last volume
			specs[node] = volumes.Spec{}
		}
	}
	add := func(node string, e volumes.Entry) {
		for _, key := range w.keys {
			e.Passwords = append(e.Passwords, restic.Password(key, e.Name))
		}
		specs[node] = volumes.Spec{Volumes: append(specs[node].Volumes, e), Backup: w.access}
	}
	exists := map[string]bool{}
	for _, v := range w.volumes {
		node, e := v.Node(), volumes.Entry{Name: v.Name, Claim: v.Claim(), Path: v.Path(), Deleted: v.Deleted(), Copy: w.protects(v) && v.Spec.Local != nil}
		if r := v.Request(); r.ID != "" {
			node, e.Path = r.Node, r.Path
			e.Restore, e.RestoreAt, e.RestoreSet, e.List = r.ID, r.At, r.Set, r.List
		}
		exists[v.Name] = true
		add(node, e)
	}
	for node, spec := range w.published {
		for _, e := range spec.Volumes {
			if w.Backup.On() && !exists[e.Name] && !w.reports[node].Volumes[e.Name].Expired {
				gone := cmp.Or(e.Gone, w.now.UTC())
				add(node, volumes.Entry{Name: e.Name, Claim: e.Claim, Path: e.Path, Gone: gone, Expired: w.now.After(gone.AddDate(0, 0, w.Backup.WithDefaults().Daily))})
			}
		}
	}
	for namespace, round := range w.rounds() {
		for _, node := range round.Nodes {
			if spec, told := specs[node]; told {
				if spec.Rounds == nil {
					spec.Rounds = map[string]barrier.Round{}
				}
				spec.Rounds[namespace], specs[node] = round, spec
			}
		}
	}
	return specs
}

// traces reports whether a Controller has been at work.
func (w view) traces() bool {
	return len(w.reports) > 0 || slices.ContainsFunc(w.volumes, (*volumes.Volume).Held)
}
