package worker

import (
	"slices"
	"time"

	"github.com/hactl/hactl/internal/config/kubeletconf"
)

// shutdownFields are the kubelet's settings for the shutdown of its machine. It refuses to start with most mixtures of them.
var shutdownFields = []string{"shutdownGracePeriod", "shutdownGracePeriodCriticalPods", "shutdownGracePeriodByPodPriority"}

// withShutdown returns settings with which the kubelet delays a shutdown until its pods have stopped, unless they
// already say anything about that.
//
// The kubelet ends those pods for good, so their replacements may start on other nodes. That is why it is no default.
func withShutdown(settings object, grace time.Duration) object {
	gates, _ := settings["featureGates"].(object)
	if gates["GracefulNodeShutdown"] == false || gates["AllBeta"] == false ||
		slices.ContainsFunc(shutdownFields, func(field string) bool { return settings[field] != nil }) {
		return settings
	}
	critical := (grace / 6).Truncate(time.Second)
	return kubeletconf.Merge(settings, object{"shutdownGracePeriod": grace.String(), "shutdownGracePeriodCriticalPods": critical.String()})
}
