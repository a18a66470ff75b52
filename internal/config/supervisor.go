package config

import "slices"

// The values of Cluster.Supervisor.
const (
	SupervisorSystemd = "systemd"
	SupervisorKubelet = "kubelet"
)

// StaticPods reports whether Kubernetes' components are to run as static pods.
func (c *Cluster) StaticPods() bool { return c.Supervisor == SupervisorKubelet }

func (k *checker) supervisor(c *Cluster) {
	switch {
	case c.Supervisor == SupervisorSystemd:
	case !c.StaticPods():
		k.bad("supervisor", c.Supervisor, "must be %s or %s", SupervisorSystemd, SupervisorKubelet)
	case !c.MastersAreNodes():
		k.bad("supervisor", c.Supervisor, "masters have no kubelet: set mastersAsNodes to %s or %s", MastersTainted, MastersSchedulable)
	case c.Kubernetes.SchedulerStandby == StandbyWarm:
		k.bad("kubernetes.schedulerStandby", StandbyWarm, "a static pod cannot stand by: remove this, or set supervisor: %s", SupervisorSystemd)
	}
}

// The values of Kubernetes.SchedulerStandby.
const (
	StandbyAuto = "auto" // StandbyWarm with V1 and several masters, else StandbyCold
	StandbyWarm = "warm" // every master runs kube-scheduler, and keeps its caches full
	StandbyCold = "cold" // only the holder of its lease runs it
)

// WarmScheduler reports whether kube-scheduler also runs on the masters that do not hold its lease.
func (c *Cluster) WarmScheduler() bool {
	mode := c.Kubernetes.SchedulerStandby
	byDefault := mode == StandbyAuto && c.APIVersion == V1 && c.several() && !c.StaticPods()
	return mode == StandbyWarm || byDefault
}

func (k *checker) schedulerStandby(mode string) {
	if !slices.Contains([]string{StandbyAuto, StandbyWarm, StandbyCold}, mode) {
		k.bad("kubernetes.schedulerStandby", mode, "must be %s, %s or %s", StandbyAuto, StandbyWarm, StandbyCold)
	}
}
