package config

import "slices"

// The values of Kubernetes.SchedulerStandby.
const (
	StandbyAuto = "auto" // StandbyWarm with V1 and several masters, else StandbyCold
	StandbyWarm = "warm" // every master runs kube-scheduler, and keeps its caches full
	StandbyCold = "cold" // only the holder of its lease runs it
)

// WarmScheduler reports whether kube-scheduler also runs on the masters that do not hold its lease.
func (c *Cluster) WarmScheduler() bool {
	mode := c.Kubernetes.SchedulerStandby
	return mode == StandbyWarm || mode == StandbyAuto && c.APIVersion == V1 && c.several() && !c.StaticPods()
}

func (k *checker) schedulerStandby(mode string) {
	if !slices.Contains([]string{StandbyAuto, StandbyWarm, StandbyCold}, mode) {
		k.bad("kubernetes.schedulerStandby", mode, "must be %s, %s or %s", StandbyAuto, StandbyWarm, StandbyCold)
	}
}
