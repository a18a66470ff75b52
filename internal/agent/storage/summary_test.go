package storage

import (
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/internal/agent/part"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/volumes"
	"github.com/hactl/hactl/test/must"
)

func TestAFailingCopyHidesNoFailedTest(t *testing.T) {
	w, v := oneVolume(corev1.VolumeBound)
	w.reports["w1"] = volumes.Report{Volumes: map[string]volumes.State{v.Name: {Error: "no room", TestError: "damaged"}}}
	if code, why := w.problem(v); code != status.CodeVolumeBackupBroken || !strings.Contains(why, "no room") || !strings.Contains(why, "damaged") {
		t.Errorf("%s: %s", code, why)
	}
}

func TestGauges(t *testing.T) {
	c, registry := &Controller{Env: part.Env{Cluster: config.Default()}}, prometheus.NewRegistry()
	c.Cluster.Addons.Storage.Backup.To = "dir:///share"
	c.Register(registry)
	expect := func(kept, oldest, atRisk float64) {
		t.Helper()
		got := map[string]float64{}
		for _, family := range must.Get(registry.Gather())(t) {
			got[family.GetName()] = family.GetMetric()[0].GetGauge().GetValue()
		}
		want := map[string]float64{"hactl_volumes_kept_bytes": kept, "hactl_volumes_oldest_copy_timestamp_seconds": oldest, "hactl_volumes_at_risk": atRisk}
		if !maps.Equal(got, want) {
			t.Errorf("%v, want %v", got, want)
		}
	}
	expect(0, 0, 0) // before the first pass

	w, kept := oneVolume(corev1.VolumeReleased)
	w.Backup = c.Cluster.Addons.Storage.Backup
	states := map[string]volumes.State{"good": {Copied: w.now}, "late": {Copied: time.Unix(60, 0)}, "missing": {Missing: true}}
	for name := range states {
		_, v := oneVolume(corev1.VolumeBound)
		v.Name, w.volumes = name, append(w.volumes, v)
	}
	states[kept.Name] = volumes.State{Bytes: 4096}
	w.reports["w1"] = volumes.Report{Volumes: states, GivenUp: "shop/old", GivenUpAt: w.now}
	c.summary.Store(w.summary())
	expect(4096, 60, 2)
}
