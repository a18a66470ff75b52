package repair

import (
	"time"

	"github.com/hactl/hactl/internal/agent/probe"
	"github.com/hactl/hactl/internal/base/health"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/kube"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/watchdog"
)

// apiServerGrace is how long a new API server may fail its probe: it waits for etcd, and fills
// its caches.
const apiServerGrace = 90 * time.Second

// etcdGrace is how long a new member may give no answer at all: it reads its whole database
// before it listens on any port, and a restart would make it start over.
const etcdGrace = 10 * time.Minute

// What a process that does not answer may be waiting for.
const (
	needsEtcd = "etcd"
	needsCPU  = "cpu"
	// needsAPI is any API server that is ready: without one the balancer cannot work.
	needsAPI = "apiserver"
)

// targets returns the units that the watchdog checks, and how.
func targets(c *config.Cluster, self config.Master, p *probe.Probes) []watchdog.Target {
	limits := c.Watchdog.Limits
	all := []watchdog.Target{
		// The probe does not use the port for clients, which is closed until there is a quorum: a
		// member that waits for one has not failed.
		{
			Unit: master.Etcd, Needs: []string{needsCPU}, Probe: p.Member(), Grace: etcdGrace,
			Limits: limitsOf(limits, limits.Etcd), Goroutines: watchdog.Goroutines(p.Etcd, p.MetricsURL(config.EtcdMetricsPort, "/metrics")),
		},
		{
			Unit: master.APIServer, Needs: []string{needsEtcd, needsCPU}, Fatal: []string{needsEtcd}, Grace: apiServerGrace,
			Probe:  watchdog.HTTP(p.APIServer, kube.APIServerHealth(c, self).Alone),
			Limits: limitsOf(limits, limits.APIServer), Goroutines: p.APIServerGoroutines(limits.APIServer),
		},
		{
			// Connect as a client: a balancer that accepts connections but forwards nothing is
			// hung, too.
			Unit: master.Balancer, Needs: []string{needsAPI, needsCPU}, Probe: watchdog.Throttled(p.Handshake(c.BalancerAddress(self))),
			Limits: limitsOf(limits, limits.LoadBalancer), Goroutines: watchdog.Goroutines(health.NewClient(nil), p.MetricsURL(config.BalancerMetricsPort, "/metrics")),
		},
	}
	for i, s := range c.Singletons {
		podmaster := health.NewClient(nil)
		all = append(all, watchdog.Target{
			Unit: master.Podmaster + s.Name, Needs: []string{needsEtcd, needsCPU}, Fatal: []string{needsEtcd},
			Probe:  watchdog.HTTP(podmaster, "http://"+c.PodmasterMetricsAddress(self, i)+"/livez"),
			Limits: limitsOf(limits, limits.Podmaster), Goroutines: watchdog.Goroutines(podmaster, "http://"+c.PodmasterMetricsAddress(self, i)+"/metrics"),
		})
	}
	return all
}

func limitsOf(all config.Limits, l config.Limit) watchdog.Limits {
	return watchdog.Limits{Memory: uint64(l.Memory), Files: all.Files, Goroutines: l.Goroutines}
}
