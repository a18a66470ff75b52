package worker

import "slices"

// shutdownFields are the kubelet's settings for the shutdown of its machine. It refuses to start with most mixtures of them.
var shutdownFields = []string{"shutdownGracePeriod", "shutdownGracePeriodCriticalPods", "shutdownGracePeriodByPodPriority"}

// withShutdown returns settings with which the kubelet delays a shutdown until its pods have stopped, unless they
// already say anything about that.
//
// The kubelet asks logind for the whole period, and does nothing at a shutdown if it gets less. unattended-upgrades
// limits it to 30 s, in a file that overrides the kubelet's own.
func withShutdown(settings object) object {
	gates, _ := settings["featureGates"].(object)
	if gates["GracefulNodeShutdown"] == false || gates["AllBeta"] == false ||
		slices.ContainsFunc(shutdownFields, func(field string) bool { return settings[field] != nil }) {
		return settings
	}
	return merge(settings, object{"shutdownGracePeriod": "30s", "shutdownGracePeriodCriticalPods": "5s"})
}
