package worker

import (
	"fmt"
	"testing"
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
		text, err := kubeletConfiguration([]byte(c.cluster), machine{graceful: c.graceful}, own)
		all, _ := decodeSettings(text)
		if got := fmt.Sprintf("%v %v", all["shutdownGracePeriod"], all["shutdownGracePeriodCriticalPods"]); err != nil || got != c.want {
			t.Errorf("%+v: %s, %v", c, got, err)
		}
	}
}
