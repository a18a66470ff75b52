package storage

import (
	"cmp"
	"maps"
	"slices"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/volumes"
)

// summary returns the volumes' part of the status.
func (w view) summary() *status.Volumes {
	s := &status.Volumes{}
	for _, v := range w.volumes {
		if v.Kept() {
			s.Kept++
			s.KeptBytes += w.state(v).Bytes
		}
		if !w.protects(v) {
			continue
		}
		s.Protected++
		if at := w.state(v).Copied; !at.IsZero() {
			s.Copied++
			if s.Oldest.IsZero() || at.Before(s.Oldest) {
				s.Oldest = at
			}
		}
		if code, why := w.problem(v); code != "" {
			s.Problems = append(s.Problems, status.VolumeProblem{Code: code, Claim: v.Claim(), Node: v.Node(), Why: why})
		}
	}
	s.Problems = append(s.Problems, w.apart()...)
	for _, node := range slices.Sorted(maps.Keys(w.reports)) {
		if r := w.reports[node]; w.now.Sub(r.GivenUpAt) < warnFor {
			s.Problems = append(s.Problems, status.VolumeProblem{Code: status.CodeVolumeGivenUp, Claim: r.GivenUp, Node: node})
		}
	}
	return s
}

func (w view) problem(v *volumes.Volume) (code, why string) {
	switch s := w.state(v); {
	case v.Spec.Local == nil:
		return status.CodeVolumeBackupFailing, "it is a hostPath volume, which Kubernetes would mount empty after a loss"
	case s.Missing:
		return status.CodeVolumeMissing, cmp.Or(s.Restored.Error, s.Error)
	case s.Error != "" && s.TestError != "":
		return status.CodeVolumeBackupBroken, s.TestError + "; new copies fail, too: " + s.Error
	case s.Error != "":
		return status.CodeVolumeBackupFailing, s.Error
	case s.TestError != "":
		return status.CodeVolumeBackupBroken, s.TestError
	case w.now.Sub(cmp.Or(s.Copied, v.CreationTimestamp.Time)) > volumes.LateAfter(w.Backup.WithDefaults().Every):
		return status.CodeVolumeBackupLate, ""
	}
	return "", ""
}

// Register adds the metrics, if the cluster protects its volumes.
func (c *Controller) Register(r prometheus.Registerer) {
	if !c.Cluster.Addons.Storage.Tended() {
		return
	}
	gauge := func(name, help string, value func(*status.Volumes) int64) {
		read := func() float64 { return float64(value(cmp.Or(c.Report(), &status.Volumes{}))) }
		r.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help}, read))
	}
	gauge("hactl_volumes_kept_bytes", "Size of the deleted volumes that are kept.", func(s *status.Volumes) int64 { return s.KeptBytes })
	gauge("hactl_volumes_oldest_copy_timestamp_seconds", "Time of the oldest among the volumes' last copies.",
		func(s *status.Volumes) int64 { return max(0, s.Oldest.Unix()) })
	gauge("hactl_volumes_at_risk", "Volumes that are missing, or whose copies fail, are late or are broken.", func(s *status.Volumes) int64 {
		return int64(len(slices.DeleteFunc(slices.Clone(s.Problems), func(p status.VolumeProblem) bool {
			return p.Code == status.CodeVolumeGivenUp || p.Code == status.CodeVolumeCopiesApart
		})))
	})
}
