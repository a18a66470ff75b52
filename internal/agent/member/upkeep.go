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

	"github.com/hactl/hactl/internal/agent/etcdconn"
	"github.com/hactl/hactl/internal/agent/part"
	"github.com/hactl/hactl/internal/agent/probe"
	"github.com/hactl/hactl/internal/agent/supervise"
	"github.com/hactl/hactl/internal/base/pressure"
	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcdadmin"
	"github.com/hactl/hactl/internal/etcdcluster/etcdconf"
	"github.com/hactl/hactl/internal/etcdcluster/upkeep"
	"github.com/hactl/hactl/internal/kube/eviction"
	"github.com/hactl/hactl/internal/ops/restart"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/status/event"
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

// Upkeep maintains this master's etcd member: it returns unused space to the disk, ends the alarm
// NOSPACE if possible, and records how the database grows. Package upkeep decides what is due,
// and Upkeep does it while it holds the cluster's restart lock.
type Upkeep struct {
	Admin      *etcdadmin.Admin
	Client     *clientv3.Client // uses any member that answers
	Self       string           // the client URL of this master's member
	Share      int              // see upkeep.View
	Data       string           // the member's data directory
	GrowthFile string           // stores the database's past sizes

	// Gauges reads the member's metrics.
	Gauges   func(ctx context.Context, names ...string) (map[string]float64, error)
	Deferral pressure.Deferral // lets a defragmentation wait while the quota is far
	Record   func(event.Event)
	Logger   *slog.Logger

	defragmented time.Time // when this master's member was last defragmented
	compacted    time.Time // when this master last compacted all history
	full         time.Time // since when etcd has been out of space; zero: it is not
	growth       growth
	disk         syncLatency
}

// NewUpkeep returns the Upkeep of this master's member.
func NewUpkeep(env part.Env) (*Upkeep, error) {
	c, l := env.Cluster, env.Layout
	share, err := c.Etcd.DefragShare()
	return &Upkeep{
		Admin:  etcdadmin.New(etcdadmin.Config{Endpoints: c.EtcdClientURLs(), TLS: env.Etcd.TLS, Logger: env.Logger, Kubernetes: etcdconf.KubernetesKeysOf(c)}),
		Client: env.Etcd.Cluster, Self: env.Self.EtcdClientURL(), Share: share, Data: l.EtcdData(),
		GrowthFile: filepath.Join(l.State(), layout.EtcdGrowthName), Gauges: env.Probes.MemberGauges,
		Deferral: env.Deferral("defragmentation"), Record: env.Record, Logger: env.Logger,
	}, err
}

// SyncTime returns about how long the member's disk takes to sync a write; 0: unknown.
func (k *Upkeep) SyncTime() time.Duration {
	return time.Duration(k.disk.gossiped.Load()) * time.Millisecond
}

// FullIn returns the time until the database will be full; 0: unknown.
func (k *Upkeep) FullIn() time.Duration { return time.Duration(k.growth.fullIn.Load()) }

// Notices warns of a database that is full, or will be soon.
func (k *Upkeep) Notices() []status.WatchNotice {
	if n := k.growth.reported.Load(); n != nil {
		return []status.WatchNotice{*n}
	}
	return nil
}

// Run checks until ctx ends.
func (k *Upkeep) Run(ctx context.Context) error {
	k.growth.load(k.GrowthFile)
	return supervise.Every(ctx, upkeepEvery, k.checkUntilRepaired, func(why string) { k.Logger.Warn("cannot maintain etcd", "err", why) })
}

// checkUntilRepaired checks once, and if etcd is out of space, more often until the next regular check.
func (k *Upkeep) checkUntilRepaired(ctx context.Context) error {
	err := k.check(ctx)
	for range upkeepEvery/repairEvery - 1 {
		if k.full.IsZero() {
			break
		}
		if !sleep.For(ctx, repairEvery) {
			return nil
		}
		err = k.check(ctx)
	}
	return err
}

// check does what is due, if anything.
func (k *Upkeep) check(ctx context.Context) error {
	v, err := k.view(ctx)
	if err != nil {
		k.growth.forget()
		return err
	}
	now := time.Now()
	k.recordSize(ctx, v, now)
	// The lock's own writes are among the few that a full etcd accepts. Without any writes, it
	// does not notice the pages that a compaction has freed.
	needsWrite := v.Compacted && upkeep.IsOutOfSpace(v.Members)
	next := upkeep.Next(v)
	if idle := next.Kind == upkeep.Nothing && !needsWrite; k.Deferral.Waits(ctx, canWait(v, next), now) || idle {
		return nil
	}
	short, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	lock, err := restart.Try(short, k.Client)
	if errors.Is(err, restart.ErrTaken) {
		return nil // another master restarts something, or maintains its member
	}
	if err != nil {
		return err
	}
	defer lock.Release()
	if v, err = k.view(ctx); err != nil { // things may have changed while we waited for the lock
		return err
	}
	return k.do(ctx, v, upkeep.Next(v))
}

// canWait reports whether a is a defragmentation that only returns space to the disk.
func canWait(v upkeep.View, a upkeep.Action) bool {
	return a.Kind == upkeep.Defragment && !upkeep.IsOutOfSpace(v.Members) && !slices.ContainsFunc(v.Members, func(m etcdadmin.MemberStatus) bool {
		return m.DBQuota > 0 && m.DBSize*100 >= m.DBQuota*upkeep.MaxDataShare
	})
}

// view collects the facts for the decision.
func (k *Upkeep) view(ctx context.Context) (upkeep.View, error) {
	share := k.Share
	if time.Since(k.defragmented) < defragPause {
		share = 0
	}
	v := upkeep.View{Self: k.Self, Share: share, Compacted: time.Since(k.compacted) < compactPause}
	var err error
	if v.Members, err = k.Admin.Members(ctx); err != nil {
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
	if err := syscall.Statfs(k.Data, &fs); err != nil {
		return v, fmt.Errorf("%s: %w", k.Data, err)
	}
	v.Free = int64(fs.Bavail) * int64(fs.Bsize)
	if canWait(v, upkeep.Action{Kind: upkeep.Defragment}) { // its copy is not worth an eviction
		v.Free = max(0, v.Free-eviction.Reserve(k.Data))
	}
	ctx, cancel := context.WithTimeout(ctx, etcdconn.Timeout)
	defer cancel()
	got, err := k.Gauges(ctx, etcdadmin.DetourMetric, probe.SyncSum, probe.SyncCount)
	if err != nil {
		k.Logger.Debug("cannot read the member's metrics", "err", err)
	}
	_, v.Quiet = got[etcdadmin.DetourMetric]
	k.disk.measure(got)
	return v, nil
}

func (k *Upkeep) do(ctx context.Context, v upkeep.View, a upkeep.Action) error {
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
		_, err = k.Admin.Compact(ctx)
	case upkeep.Defragment:
		detail, err = k.defragment(ctx, v, a.To)
		k.defragmented = time.Now()
		if err != nil {
			k.defragmented = k.defragmented.Add(defragRetry - defragPause)
		}
	case upkeep.Disarm:
		if err = k.Admin.Disarm(ctx); err == nil {
			k.full, k.compacted = time.Time{}, time.Time{} // etcd may be full again before the next check
		}
		detail = k.growth.cause()
	default:
		return nil
	}
	k.Record(event.Event{
		Source: sourceUpkeep, Unit: "hactl-etcd", Action: string(a.Kind), Reason: a.Why, Detail: detail,
		Result: event.ResultOf(err), Took: time.Since(began).Seconds(),
	})
	return err
}

// defragment defragments this master's member, or the one with the client URL other.
func (k *Upkeep) defragment(ctx context.Context, v upkeep.View, other string) (string, error) {
	which := *v.Own()
	if i := slices.IndexFunc(v.Members, func(m etcdadmin.MemberStatus) bool { return m.Endpoint == other }); i >= 0 {
		which = v.Members[i]
	}
	if _, voters := etcdadmin.Voters(v.Members); which.Role == etcdadmin.Leader && voters > 1 {
		if _, err := k.Admin.MoveLeader(ctx, ""); err != nil {
			return "", err
		}
	}
	d, err := k.Admin.DefragMember(ctx, which)
	return fmt.Sprintf("%s: from %d MiB to %d", d.Member, d.Before>>20, d.After>>20), err
}
