package observe

import (
	"context"
	"log/slog"
	"time"

	"github.com/hactl/hactl/internal/agent/probe"
	"github.com/hactl/hactl/internal/agent/supervise"
	"github.com/hactl/hactl/internal/lb"
	"github.com/hactl/hactl/internal/status/trend"
)

// Metrics of an etcd member: the size of its database, how long its commits have taken in total,
// and how many there were.
const (
	sizeNow     = "etcd_mvcc_db_total_size_in_bytes"
	commitSum   = "etcd_disk_backend_commit_duration_seconds_sum"
	commitCount = "etcd_disk_backend_commit_duration_seconds_count"
)

// Trends records this master's metrics, in a file that survives the agent.
type Trends struct {
	File     string
	Member   func(context.Context, ...string) (map[string]float64, error) // reads the member's metrics
	Balancer func(context.Context) (lb.Status, error)
	Logger   *slog.Logger

	samples []trend.Sample
	before  map[string]float64 // the member's metrics at the last sample
}

// Run records until ctx ends.
func (t *Trends) Run(ctx context.Context) error {
	var err error
	if t.samples, err = trend.Read(t.File); err != nil {
		t.Logger.Warn("the recorded metrics are lost", "err", err)
	}
	t.sample(ctx, time.Now()) // the first averages begin here
	return supervise.Every(ctx, trend.Every, func(ctx context.Context) error {
		t.samples = trend.Keep(t.samples, t.sample(ctx, time.Now()))
		return trend.Write(t.File, t.samples)
	}, func(why string) { t.Logger.Warn("metrics cannot be recorded", "err", why) })
}

// sample asks for the metrics. Those of a process that does not answer are missing.
func (t *Trends) sample(ctx context.Context, now time.Time) trend.Sample {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	s := trend.Sample{Time: now.Round(0).UTC()}
	member, err := t.Member(ctx, sizeNow, probe.SyncSum, probe.SyncCount, commitSum, commitCount)
	if err == nil {
		s.Size = int64(member[sizeNow])
		s.Sync = average(t.before, member, probe.SyncSum, probe.SyncCount)
		s.Commit = average(t.before, member, commitSum, commitCount)
	}
	t.before = member
	balancer, err := t.Balancer(ctx)
	if err != nil {
		return s
	}
	s.Backends = map[string]trend.Backend{}
	for _, b := range balancer.Backends {
		if b.Removed {
			continue
		}
		k := trend.Backend{Connections: b.Connections}
		if b.Probe.Answer == "ok" {
			k.Probe = b.Probe.TookMS / 1000
		}
		s.Backends[b.Name] = k
	}
	return s
}

// average returns the average of a histogram since before. It returns 0 if that is unknown, because
// nothing was counted, or because before is nil or from another process.
func average(before, now map[string]float64, sum, count string) float64 {
	if n := now[count] - before[count]; before != nil && n > 0 && now[sum] >= before[sum] {
		return (now[sum] - before[sum]) / n
	}
	return 0
}
