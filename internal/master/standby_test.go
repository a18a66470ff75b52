package master

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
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

// With more masters, a holder that waited for its own balancer would keep the others from working.
func TestOnlyTheOnlyMasterWaitsForItsAPIServer(t *testing.T) {
	h := testHost(t)
	for masters, want := range map[int]int{1: 2, 3: 0} {
		h.config.Masters = slices.Repeat([]config.Master{h.self}, masters)
		all, err := h.Units()
		if got := strings.Count(fmt.Sprint(all), "PODMASTER_NEEDS_URL=http://"); err != nil || got != want {
			t.Errorf("%d masters: %d singletons wait, want %d; %v", masters, got, want, err)
		}
	}
}
