package config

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
