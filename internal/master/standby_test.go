package master

import (
	"reflect"
	"testing"

	"github.com/hactl/hactl/internal/config"
)

// An older podmaster must run the same unit, and nothing else may restart, least of all the controller manager.
func TestAWarmSchedulerIsOneVariable(t *testing.T) {
	h := testHost(t)
	want, err := h.Units()
	if err != nil {
		t.Fatal(err)
	}
	for i, u := range want {
		if u.Name == Podmaster+config.KubeScheduler {
			want[i].Env = append(u.Env, "PODMASTER_WARM_SCHEDULER=true")
		}
	}
	h.config.Kubernetes.SchedulerStandby = config.StandbyWarm
	if got, err := h.Units(); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("%v\n got %+v\nwant %+v", err, got, want)
	}
}
