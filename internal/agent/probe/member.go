package probe

import (
	"context"

	"github.com/hactl/hactl/internal/base/health"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/etcdcluster/etcdadmin"
	"github.com/hactl/hactl/internal/watchdog"
)

// Member returns a probe that succeeds if this master's member answers a read itself, or reports
// that it is doing work that delays every read.
func (p *Probes) Member() health.Check {
	return watchdog.OrWorking(
		watchdog.HTTP(p.Etcd, p.MetricsURL(config.EtcdMetricsPort, "/livez")),
		watchdog.Work(p.Etcd, p.MetricsURL(config.EtcdMetricsPort, "/metrics"), etcdadmin.WorkGauges()),
	)
}

// Metrics for how often the member has synced its log to disk, and how long that took in total.
const (
	SyncSum   = "etcd_disk_wal_fsync_duration_seconds_sum"
	SyncCount = "etcd_disk_wal_fsync_duration_seconds_count"
)

// MemberGauges returns those of the named metrics that this master's member has.
func (p *Probes) MemberGauges(ctx context.Context, names ...string) (map[string]float64, error) {
	return watchdog.Gauges(ctx, p.Etcd, p.MetricsURL(config.EtcdMetricsPort, "/metrics"), names...)
}
