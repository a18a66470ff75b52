package kubeletconf

import (
	"math"
	"time"
)

// fieldType is what some fields of KubeletConfiguration take.
type fieldType struct {
	want    string
	accepts func(value any) bool // the value is as from JSON
	// paths are separated by spaces. In one, [] stands for an item of a list, and * for any key.
	paths string
}

func is[T any](value any) bool {
	_, ok := value.(T)
	return ok
}

func isInteger(value any) bool {
	n, ok := value.(float64)
	return ok && n == math.Trunc(n)
}

func isDuration(value any) bool {
	text, _ := value.(string)
	_, err := time.ParseDuration(text)
	return err == nil
}

// kubeletFields are those of Kubernetes 1.37, from k8s.io/kubelet/config/v1beta1.
var kubeletFields = []fieldType{
	{"text; put a number, true or false in quotes", is[string], `
address allowedUnsafeSysctls[] apiVersion authentication.x509.clientCAFile authorization.mode cgroupDriver cgroupRoot clusterDNS[]
clusterDomain configMapAndSecretChangeDetectionStrategy containerLogMaxSize containerRuntimeEndpoint contentType cpuManagerPolicy
cpuManagerPolicyOptions.* defaultPodSysctls.* enforceNodeAllocatable[] evictionHard.* evictionMinimumReclaim.* evictionSoft.*
evictionSoftGracePeriod.* hairpinMode healthzBindAddress imagePullCredentialsVerificationPolicy imageServiceEndpoint kind
kubeletCgroups kubeReserved.* kubeReservedCgroup logging.format logging.vmodule[].filePattern memoryManagerPolicy
memoryReservationPolicy memorySwap.swapBehavior podCIDR podLogsDir preloadedImagesVerificationAllowlist[] providerID qosReserved.*
registerWithTaints[].effect registerWithTaints[].key registerWithTaints[].value reservedSystemCPUs resolvConf
showHiddenMetricsForVersion staticPodPath staticPodURL staticPodURLHeader.*[] systemCgroups systemReserved.* systemReservedCgroup
tlsCertFile tlsCipherSuites[] tlsMinVersion tlsPrivateKeyFile topologyManagerPolicy topologyManagerPolicyOptions.*
topologyManagerScope tracing.endpoint volumePluginDir`},
	{"true or false, without quotes", is[bool], `
authentication.anonymous.enabled authentication.webhook.enabled cgroupsPerQOS cpuCFSQuota enableContentionProfiling
enableControllerAttachDetach enableDebugFlagsHandler enableDebuggingHandlers enableProfilingHandler enableServer
enableSystemLogHandler enableSystemLogQuery failCgroupV1 failSwapOn featureGates.* kernelMemcgNotification
localStorageCapacityIsolation logging.options.json.splitStream logging.options.text.splitStream makeIPTablesUtilChains
mergeDefaultEvictionSettings protectKernelDefaults registerNode rotateCertificates runOnce seccompDefault serializeImagePulls
serverTLSBootstrap singleProcessOOMKill`},
	{"a whole number, without quotes", isInteger, `
containerLogMaxFiles containerLogMaxWorkers eventBurst eventRecordQPS evictionMaxPodGracePeriod healthzPort
imageGCHighThresholdPercent imageGCLowThresholdPercent iptablesDropBit iptablesMasqueradeBit kubeAPIBurst kubeAPIQPS
logging.verbosity logging.vmodule[].verbosity maxOpenFiles maxParallelImagePulls maxPods nodeLeaseDurationSeconds
nodeStatusMaxImages oomScoreAdj podPidsLimit podsPerCore port readOnlyPort registryBurst registryPullQPS reservedMemory[].numaNode
shutdownGracePeriodByPodPriority[].priority shutdownGracePeriodByPodPriority[].shutdownGracePeriodSeconds tlsCurvePreferences[]
tracing.samplingRatePerMillion userNamespaces.idsPerPod`},
	{"a number, without quotes", is[float64], `
memoryThrottlingFactor`},
	{"a duration in s, m or h, such as 30s", isDuration, `
authentication.webhook.cacheTTL authorization.webhook.cacheAuthorizedTTL authorization.webhook.cacheUnauthorizedTTL
containerLogMonitorInterval cpuCFSQuotaPeriod cpuManagerReconcilePeriod crashLoopBackOff.maxContainerRestartPeriod
evictionPressureTransitionPeriod fileCheckFrequency httpCheckFrequency imageMaximumGCAge imageMinimumGCAge
nodeStatusReportFrequency nodeStatusUpdateFrequency runtimeRequestTimeout shutdownGracePeriod shutdownGracePeriodCriticalPods
streamingConnectionIdleTimeout syncFrequency volumeStatsAggPeriod`},
	{"", func(any) bool { return true }, `
logging.flushFrequency logging.options.json.infoBufferSize logging.options.text.infoBufferSize registerWithTaints[].timeAdded
reservedMemory[].limits.*`},
}
