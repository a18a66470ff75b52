package storage

import (
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/volumes"
)

func TestAFailingCopyHidesNoFailedTest(t *testing.T) {
	w, v := oneVolume(corev1.VolumeBound)
	w.reports["w1"] = volumes.Report{Volumes: map[string]volumes.State{v.Name: {Error: "no room", TestError: "damaged"}}}
	if code, why := w.problem(v); code != status.CodeVolumeBackupBroken || !strings.Contains(why, "no room") || !strings.Contains(why, "damaged") {
		t.Errorf("%s: %s", code, why)
	}
}
