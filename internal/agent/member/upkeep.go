package member

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/etcdcluster/etcdadmin"
	"github.com/hactl/hactl/internal/etcdcluster/etcdconf"
	"github.com/hactl/hactl/internal/etcdcluster/upkeep"
	"github.com/hactl/hactl/internal/ops/restart"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/internal/status/event"
	"github.com/hactl/hactl/internal/watchdog"
)

const (
	// upkeepEvery is the pause between two checks of what etcd needs.
	upkeepEvery = 30 * time.Second
	// repairEvery is the pause while etcd is out of space: it refuses all writes then, and the
	// masters wait for each other's steps.
	repairEvery = 5 * time.Second
	// defragPause is the minimum time between two defragmentations, except to end an alarm.
	defragPause = time.Hour
	// defragRetry is the pause after one that was refused, as during a backup. It differs from the
	// usual periods of backups, or each try would meet the next one.
	defragRetry = 7 * time.Minute
	// compactPause is the minimum time between two compactions of all history for one alarm.
	compactPause = 5 * time.Minute
	// alarmLimit is how long the agents may take together to end the alarm NOSPACE.
	alarmLimit = 5 * time.Minute
)

const sourceUpkeep = "upkeep"

// keeper maintains this master's etcd member: it returns unused space to the disk, ends the alarm
// NOSPACE if possible, and records how the database grows. Package upkeep decides what is due,
// and the keeper does it while it holds the cluster's restart lock.
type keeper struct {
	admin   *etcdadmin.Admin
	client  *clientv3.Client                                      // uses any member that answers
	self    string                                                // the client URL of this master's member
	share   int                                                   // see upkeep.View
	data    string                                                // the folder with the member's data
	metrics func(ctx context.Context) (map[string]float64, error) // returns those of memberMetrics that the member has
	record  func(event.Event)
	logger  *slog.Logger

	defragmented time.Time // when this master's member was last defragmented
	compacted    time.Time // when this master last compacted all history
	full         time.Time // since when etcd has been out of space; zero: it is not
	growth       growth
	disk         diskPace
}

// memberMetrics are the metrics that a keeper reads from its member.
var memberMetrics = []string{etcdadmin.DetourMetric, syncSum, syncCount}

func (a *Agent) newKeeper() (*keeper, error) {
	c, l := a.cfg.Cluster, a.cfg.Layout
	share, err := c.Etcd.DefragShare()
	if err != nil {
		return nil, err
	}
	files := etcdconf.ClientFiles(l)
	tlsConfig, err := pki.ClientTLS(pki.Files{Cert: files.Cert, Key: files.Key, CA: files.CA})
	if err != nil {
		return nil, err
	}
	return &keeper{
		admin: etcdadmin.New(etcdadmin.Config{
			Endpoints: c.EtcdClientURLs(), TLS: tlsConfig, Logger: a.cfg.Logger, Kubernetes: etcdconf.KubernetesKeysOf(c),
		}),
		client: a.etcd.cluster, self: a.self.EtcdClientURL(), share: share, data: l.EtcdData(),
		metrics: func(ctx context.Context) (map[string]float64, error) {
			ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
			defer cancel()
			return watchdog.Gauges(ctx, a.probes.etcd, a.metricsURL(config.EtcdMetricsPort, "/metrics"), memberMetrics...)
		},
		record: a.events.Record, logger: a.cfg.Logger,
		growth: growth{file: filepath.Join(l.State(), "etcd-growth.json")},
		disk:   diskPace{others: a.otherDisks, gossiped: &a.syncTime},
	}, nil
}

// Run checks until ctx ends.
func (k *keeper) Run(ctx context.Context) error {
	k.growth.load()
	return runEvery(ctx, upkeepEvery, k.checkUntilRepaired, func(why string) { k.logger.Warn("cannot maintain etcd", "err", why) })
}

// checkUntilRepaired checks once, and if etcd is out of space, more often until the next regular check.
func (k *keeper) checkUntilRepaired(ctx context.Context) error {
	err := k.check(ctx)
	for range upkeepEvery/repairEvery - 1 {
		if k.full.IsZero() {
			break
		}
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(repairEvery):
		}
		err = k.check(ctx)
	}
	return err
}

// check does what is due, if anything.
func (k *keeper) check(ctx context.Context) error {
	v, err := k.view(ctx)
	if err != nil {
		k.growth.forget()
		return err
	}
	now := time.Now()
	k.recordSize(ctx, v, now)
	leading := k.disk.leading(v, now)
	v.Leading = leading
	// The lock's own writes are among the few that a full etcd accepts. Without any writes, it
	// does not notice the pages that a compaction has freed.
	stir := v.Compacted && upkeep.IsOutOfSpace(v.Members)
	if upkeep.Next(v).Kind == upkeep.Nothing && !stir {
		return nil
	}
	short, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	lock, err := restart.Try(short, k.client)
	if errors.Is(err, restart.ErrTaken) {
		return nil // another restart, or another member's turn
	}
	if err != nil {
		return err
	}
	defer lock.Release()
	if v, err = k.view(ctx); err != nil { // things may have changed while we waited for the lock
		return err
	}
	v.Leading = leading
	return k.do(ctx, v, upkeep.Next(v))
}

// view collects the facts for the decision.
func (k *keeper) view(ctx context.Context) (upkeep.View, error) {
	share := k.share
	if time.Since(k.defragmented) < defragPause {
		share = 0
	}
	v := upkeep.View{Self: k.self, Share: share, Compacted: time.Since(k.compacted) < compactPause}
	var err error
	if v.Members, err = k.admin.Members(ctx); err != nil {
		return v, err
	}
	switch {
	case !upkeep.IsOutOfSpace(v.Members):
		k.full, k.compacted = time.Time{}, time.Time{} // the next alarm needs a compaction of its own
	case k.full.IsZero():
		k.full = time.Now()
	default:
		v.Late = time.Since(k.full) > alarmLimit
	}
	var fs syscall.Statfs_t
	if err := syscall.Statfs(k.data, &fs); err != nil {
		return v, fmt.Errorf("%s: %w", k.data, err)
	}
	v.Free = int64(fs.Bavail) * int64(fs.Bsize)
	got, err := k.metrics(ctx)
	if err != nil {
		k.logger.Debug("cannot read the member's metrics", "err", err)
	}
	_, v.Quiet = got[etcdadmin.DetourMetric]
	k.disk.measure(got)
	return v, nil
}

func (k *keeper) do(ctx context.Context, v upkeep.View, a upkeep.Action) error {
	began, detail := time.Now(), ""
	var err error
	switch a.Kind {
	case upkeep.Compact:
		if k.compacted.IsZero() || began.Sub(k.compacted) > time.Hour {
			k.growth.history = nil
		}
		if len(k.growth.history) == 0 {
			k.recordHistory(ctx, *v.Own())
		}
		detail = k.growth.cause()
		k.compacted = began
		_, err = k.admin.Compact(ctx)
	case upkeep.Defragment:
		detail, err = k.defragment(ctx, v, a.To)
		if k.defragmented = time.Now(); err != nil {
			k.defragmented = k.defragmented.Add(defragRetry - defragPause)
		}
	case upkeep.Disarm:
		if err = k.admin.Disarm(ctx); err == nil {
			k.full, k.compacted = time.Time{}, time.Time{} // etcd may be full again before the next look
		}
		detail = k.growth.cause()
	case upkeep.MoveLeader:
		detail = "to " + a.To
		_, err = k.admin.MoveLeader(ctx, a.To)
	default:
		return nil
	}
	k.record(event.Event{
		Source: sourceUpkeep, Unit: "hactl-etcd", Action: string(a.Kind), Reason: a.Why, Detail: detail,
		Result: result(err), Took: time.Since(began).Seconds(),
	})
	return err
}

// defragment defragments this master's member, or the one with the client URL other.
func (k *keeper) defragment(ctx context.Context, v upkeep.View, other string) (string, error) {
	which := *v.Own()
	if i := slices.IndexFunc(v.Members, func(m etcdadmin.MemberStatus) bool { return m.Endpoint == other }); i >= 0 {
		which = v.Members[i]
	}
	if _, voters := etcdadmin.Voters(v.Members); which.Role == etcdadmin.Leader && voters > 1 {
		if _, err := k.admin.MoveLeader(ctx, ""); err != nil {
			return "", err
		}
	}
	d, err := k.admin.DefragMember(ctx, which)
	return fmt.Sprintf("%s: from %d MiB to %d", d.Member, d.Before>>20, d.After>>20), err
}
