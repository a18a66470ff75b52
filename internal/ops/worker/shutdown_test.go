package worker

import (
	"fmt"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/kube/joining"
	"github.com/hactl/hactl/test/must"
)

func TestUsersShutdownSettingsReplaceOursAsAWhole(t *testing.T) {
	const ours, none = "30s 5s", "<nil> <nil>"
	for _, c := range []struct {
		graceful           bool
		cluster, own, want string
	}{
		{false, "maxPods: 50", "", none},
		{true, "maxPods: 50", "featureGates: {NodeSwap: false}", ours},
		{true, "shutdownGracePeriod: 0s", "", "0s <nil>"},
		{true, "", "shutdownGracePeriod: 3s", "3s <nil>"},
		{true, "shutdownGracePeriod: 2m", "shutdownGracePeriodCriticalPods: 1m", "2m 1m"},
		{true, "", "shutdownGracePeriodByPodPriority: [{priority: 0, shutdownGracePeriodSeconds: 60}]", none},
		{true, "featureGates: {GracefulNodeShutdown: false}", "", none},
		{true, "", "featureGates: {AllBeta: false}", none},
	} {
		own, _ := decodeSettings([]byte(c.own))
		text, err := kubeletConfiguration([]byte(c.cluster), machine{grace: map[bool]time.Duration{true: 30 * time.Second}[c.graceful]}, own)
		all, _ := decodeSettings(text)
		if got := fmt.Sprintf("%v %v", all["shutdownGracePeriod"], all["shutdownGracePeriodCriticalPods"]); err != nil || got != c.want {
			t.Errorf("%+v: %s, %v", c, got, err)
		}
	}
}

func TestOnlyItsOwnFieldMakesAShutdownEndPods(t *testing.T) {
	for fields, want := range map[string]time.Duration{
		"": 0, "nodeFailover: evict": 0, "nodeFailover: fence": 0, "nodeFailover: off, kubernetes: {shutdownGracePeriod: 20s}": 20 * time.Second,
	} {
		c := must.Get(config.Parse("cluster.yaml", []byte("{apiVersion: hactl/v1, kind: Cluster, name: prod, masters: [{name: m1, address: 10.0.0.11}], "+fields+"}")))(t)
		if s := joining.SettingsOf(c); s.ShutdownGrace != want || s.Graceful != (want > 0) {
			t.Errorf("%s: %+v", fields, s)
		}
	}
}

// 0.4.0 has turned it on without being asked.
func TestAnUpgradedWorkerDropsTheGracePeriod(t *testing.T) {
	w := newWhole(t)
	w.settings.Graceful = true
	w.publish()
	must.Do(w.T, w.join())
	w.settings.Graceful = false
	w.publish()
	if !w.rejoins() {
		t.Error("the worker keeps its kubelet's settings")
	}
}
