package storage

import (
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/internal/volumes"
)

// oneVolume returns a view with a volume on w1 that has been in the phase for an hour.
func oneVolume(phase corev1.PersistentVolumePhase) (*view, *volumes.Volume) {
	v := &volumes.Volume{}
	w := &view{now: time.Now().UTC(), volumes: []*volumes.Volume{v}, reports: map[string]volumes.Report{}}
	w.KeepDeleted = 2 * time.Hour
	v.Name, v.Annotations = "pvc-1", map[string]string{volumes.ProvisionedBy: volumes.Keeper, volumes.SelectedNode: "w1"}
	v.Spec.Local = &corev1.LocalVolumeSource{Path: "/data/pvc-1_shop_db"}
	v.Spec.ClaimRef, v.Spec.PersistentVolumeReclaimPolicy = &corev1.ObjectReference{Namespace: "shop", Name: "db", UID: "1"}, corev1.PersistentVolumeReclaimDelete
	v.Status.Phase, v.Status.LastPhaseTransitionTime = phase, &metav1.Time{Time: w.now.Add(-time.Hour)}
	return w, v
}

func TestWhenAVolumeIsLeftToTheProvisioner(t *testing.T) {
	var w *view
	var v *volumes.Volume
	over := func() { w.KeepDeleted = time.Hour }
	bound := func() { v.Status.Phase = corev1.VolumeBound }
	unheld := func() { v.Annotations[volumes.ProvisionedBy] = volumes.Provisioner }
	short := func(node string) {
		w.reports[node] = volumes.Report{Volumes: map[string]volumes.State{v.Name: {GiveUp: true}}}
	}
	for want, cases := range map[string]map[string]func(){
		volumes.Keeper: {
			"just deleted":         func() {},
			"new":                  func() { bound(); unheld() },
			"in use":               func() { bound(); over(); short("w1") },
			"reserved by undelete": func() { over(); v.Spec.ClaimRef.UID = "" },
			"just restored":        func() { over(); w.restored = w.now.Add(-time.Minute) },
			"retained":             func() { over(); v.Spec.PersistentVolumeReclaimPolicy = corev1.PersistentVolumeReclaimRetain },
			"another node asks":    func() { short("w2") },
		},
		volumes.Provisioner: {
			"its time is over":  over,
			"its disk is short": func() { short("w1") },
			"being deleted":     unheld,
			"without the field": func() { bound(); w.KeepDeleted = 0 },
		},
	} {
		for name, change := range cases {
			w, v = oneVolume(corev1.VolumeReleased)
			change()
			if got, _ := w.deleter(v); got != want {
				t.Errorf("%s: %s, want %s", name, got, want)
			}
		}
	}
}

func TestAWarningOutlastsTheVolume(t *testing.T) {
	w, _ := oneVolume(corev1.VolumeReleased)
	w.volumes, w.reports["w1"] = nil, volumes.Report{GivenUp: "shop/db", GivenUpAt: w.now}
	for _, want := range []int{1, 0} {
		if len(w.summary().Problems) != want || len(w.specs()) != want {
			t.Errorf("%+v, %v: want %d of each", w.summary(), w.specs(), want)
		}
		w.now = w.now.Add(warnFor)
	}
}
