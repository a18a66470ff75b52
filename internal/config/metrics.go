package config

// Names of a master's units. A singleton's is PodmasterUnit and its name.
const (
	EtcdUnit      = "hactl-etcd"
	APIServerUnit = "kube-apiserver"
	BalancerUnit  = "hactl-lb"
	AgentUnit     = "hactl-agent"
	PodmasterUnit = "podmaster@"
)

// MetricsPath is the path under which a master's agent exposes the metrics of its programs,
// followed by the program's name.
const MetricsPath = "/metrics/"

// MetricsSource is the metrics endpoint of one of a master's components.
type MetricsSource struct {
	Program string // its unit, or the Kubernetes component that a podmaster runs
	Address string // host:port on this master
	// Kubernetes: it uses TLS, and only answers clients that Kubernetes authorizes.
	Kubernetes bool
	// Elsewhere: it runs on one master at a time, so that no answer here is not an error.
	Elsewhere bool
}

// BalancerMetricsAddress is where the master's balancer serves /metrics, /livez and /readyz.
func (m Master) BalancerMetricsAddress() string {
	return hostPort(m.MetricsAddress(), BalancerMetricsPort)
}

// MetricsSources lists the endpoints of m in a fixed order, starting with the agent's.
func (c *Cluster) MetricsSources(m Master) []MetricsSource {
	at := func(port int) string { return hostPort(m.MetricsAddress(), port) }
	sources := []MetricsSource{
		{Program: AgentUnit, Address: at(AgentMetricsPort)},
		{Program: EtcdUnit, Address: at(EtcdMetricsPort)},
		{Program: APIServerUnit, Address: c.APIServerAddress(m), Kubernetes: true},
		{Program: BalancerUnit, Address: m.BalancerMetricsAddress()},
	}
	if c.Tunnels() {
		sources = append(sources, MetricsSource{Program: EgressUnit, Address: m.EgressMetricsAddress()})
	}
	for i, s := range c.Singletons {
		sources = append(sources, MetricsSource{Program: PodmasterUnit + s.Name, Address: c.PodmasterMetricsAddress(m, i)})
		port := map[string]int{KubeScheduler: SchedulerPort, KubeControllerManager: ControllerManagerPort}[s.Name]
		if port != 0 && len(s.Command) == 0 {
			sources = append(sources, MetricsSource{Program: s.Name, Address: at(port), Kubernetes: true, Elsewhere: true})
		}
	}
	return sources
}
