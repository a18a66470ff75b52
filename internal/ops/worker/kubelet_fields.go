package worker

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// ignoredSettings lists what has no effect in a file of kubelet settings. The kubelet starts with a field that it
// does not know, and says so only in its own log.
func ignoredSettings(text []byte) (ignored []string) {
	known, documents := strings.Fields(kubeletFields), yaml.NewDecoder(bytes.NewReader(text))
	for n := 1; ; n++ {
		var settings map[string]any
		if documents.Decode(&settings) != nil { // readOwn reports a file that is not YAML
			return ignored
		}
		for _, name := range slices.Sorted(maps.Keys(settings)) {
			switch at := slices.IndexFunc(known, func(field string) bool { return strings.EqualFold(field, name) }); {
			case n > 1:
				ignored = append(ignored, name+" is not read, because it follows a line ---")
			case at < 0:
				ignored = append(ignored, name+" is no field of KubeletConfiguration that hactl knows; a kubelet that does not know it ignores it")
			case known[at] != name:
				ignored = append(ignored, fmt.Sprintf("the kubelet ignores %s; write %s", name, known[at]))
			}
		}
	}
}

// kubeletFields are the fields of KubeletConfiguration in Kubernetes 1.37.
const kubeletFields = `
address allowedUnsafeSysctls apiVersion authentication authorization cgroupDriver cgroupRoot cgroupsPerQOS clusterDNS
clusterDomain configMapAndSecretChangeDetectionStrategy containerLogMaxFiles containerLogMaxSize containerLogMaxWorkers
containerLogMonitorInterval containerRuntimeEndpoint contentType cpuCFSQuota cpuCFSQuotaPeriod cpuManagerPolicy
cpuManagerPolicyOptions cpuManagerReconcilePeriod crashLoopBackOff defaultPodSysctls enableContentionProfiling
enableControllerAttachDetach enableDebugFlagsHandler enableDebuggingHandlers enableProfilingHandler enableServer
enableSystemLogHandler enableSystemLogQuery enforceNodeAllocatable eventBurst eventRecordQPS evictionHard
evictionMaxPodGracePeriod evictionMinimumReclaim evictionPressureTransitionPeriod evictionSoft evictionSoftGracePeriod
failCgroupV1 failSwapOn featureGates fileCheckFrequency hairpinMode healthzBindAddress healthzPort httpCheckFrequency
imageGCHighThresholdPercent imageGCLowThresholdPercent imageMaximumGCAge imageMinimumGCAge
imagePullCredentialsVerificationPolicy imageServiceEndpoint iptablesDropBit iptablesMasqueradeBit kernelMemcgNotification
kind kubeAPIBurst kubeAPIQPS kubeletCgroups kubeReserved kubeReservedCgroup localStorageCapacityIsolation logging
makeIPTablesUtilChains maxOpenFiles maxParallelImagePulls maxPods memoryManagerPolicy memoryReservationPolicy memorySwap
memoryThrottlingFactor mergeDefaultEvictionSettings nodeLeaseDurationSeconds nodeStatusMaxImages nodeStatusReportFrequency
nodeStatusUpdateFrequency oomScoreAdj podCIDR podLogsDir podPidsLimit podsPerCore port preloadedImagesVerificationAllowlist
protectKernelDefaults providerID qosReserved readOnlyPort registerNode registerWithTaints registryBurst registryPullQPS
reservedMemory reservedSystemCPUs resolvConf rotateCertificates runOnce runtimeRequestTimeout seccompDefault
serializeImagePulls serverTLSBootstrap showHiddenMetricsForVersion shutdownGracePeriod shutdownGracePeriodByPodPriority
shutdownGracePeriodCriticalPods singleProcessOOMKill staticPodPath staticPodURL staticPodURLHeader
streamingConnectionIdleTimeout syncFrequency systemCgroups systemReserved systemReservedCgroup tlsCertFile tlsCipherSuites
tlsCurvePreferences tlsMinVersion tlsPrivateKeyFile topologyManagerPolicy topologyManagerPolicyOptions topologyManagerScope
tracing userNamespaces volumePluginDir volumeStatsAggPeriod`
