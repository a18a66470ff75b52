package probe

import (
	"time"

	"github.com/hactl/hactl/internal/base/health"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/etcdcluster/etcdadmin"
	"github.com/hactl/hactl/internal/watchdog"
)

// etcdGrace is how long a new member may give no answer at all: it reads its whole database
// before it listens on any port, and a restart would make it start over.
const etcdGrace = 10 * time.Minute

// etcdProbe succeeds if this master's member answers a read itself, or reports that it is doing
// work that delays every read.
func (a *Agent) etcdProbe() health.Check {
	return watchdog.OrWorking(
		watchdog.HTTP(a.probes.etcd, a.metricsURL(config.EtcdMetricsPort, "/livez")),
		watchdog.Work(a.probes.etcd, a.metricsURL(config.EtcdMetricsPort, "/metrics"), etcdadmin.WorkGauges()),
	)
}
