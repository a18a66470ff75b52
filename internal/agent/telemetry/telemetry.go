package telemetry

import (
	"context"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/hactl/hactl/internal/addons"
	"github.com/hactl/hactl/internal/addons/builtin"
	"github.com/hactl/hactl/internal/agent/logship"
	"github.com/hactl/hactl/internal/agent/part"
	"github.com/hactl/hactl/internal/base/inject"
	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/kube"
	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/internal/status"
)

const (
	// checkEvery is the pause between two reads of the add-ons' records, and the limit for one.
	checkEvery = 5 * time.Second
	// failureGrace is how long a task may fail before the status says so. A store that moves takes minutes.
	failureGrace = 5 * time.Minute
)

// Telemetry runs the tasks of the add-ons that are enabled.
type Telemetry struct {
	part.Env
	Addons func(context.Context) ([]addons.Addon, error)

	mu      sync.Mutex
	failing map[string]status.WatchNotice // by task
}

// AddonsIn returns a reader for Telemetry.Addons that needs no quorum.
func AddonsIn(member clientv3.KV) func(context.Context) ([]addons.Addon, error) {
	return func(ctx context.Context) ([]addons.Addon, error) {
		return addons.List(ctx, member, clientv3.WithSerializable())
	}
}

// task is work for an add-on. run returns when ctx ends, and passes the result of each attempt to report.
type task struct {
	addon, name string
	run         func(ctx context.Context, report func(error))
}

// Run starts and stops the tasks until ctx ends.
func (t *Telemetry) Run(ctx context.Context) error {
	t.follow(ctx, []task{
		{config.AddonLogging, "renew the collectors' certificate", collectorSecret.keeper(t.Layout)},
		{config.AddonLogging, "ship this master's logs", t.ship},
		{config.AddonMonitoring, "renew Prometheus' certificate", readerSecret.keeper(t.Layout)},
		{config.AddonMetrics, "renew metrics-server's certificate", metricsSecret.keeper(t.Layout)},
		{config.AddonLogging, "give the log store room", t.guard(builtin.LogStore(), t.Cluster.Addons.Logging.Storage)},
		{config.AddonMonitoring, "give Prometheus room", t.guard(builtin.MetricsStore(), t.Cluster.Addons.Monitoring.Storage)},
	})
	return nil
}

// guard returns the task that keeps a store from filling its node's disk.
func (t *Telemetry) guard(s builtin.Store, place config.Storage) func(context.Context, func(error)) {
	onNode := place.Class == "" || place.Class == "local-path"
	return periodic(t.Layout, inject.Timer(keepEvery), func(ctx context.Context, api *apiclient.Client) error { return checkRoom(ctx, api, s, onNode) })
}

// follow runs each task while its add-on is enabled. While etcd is down nothing changes: the logs
// of such a time matter most.
func (t *Telemetry) follow(ctx context.Context, tasks []task) {
	stops := map[string]func(){}
	for range sleep.Rounds(ctx, checkEvery) {
		read, cancel := context.WithTimeout(ctx, checkEvery)
		all, err := t.Addons(read)
		cancel()
		if err != nil {
			continue
		}
		for _, k := range tasks {
			wanted := slices.ContainsFunc(all, func(a addons.Addon) bool { return a.Name == k.addon && a.Wanted() })
			switch stop := stops[k.name]; {
			case wanted && stop == nil:
				stops[k.name] = t.start(ctx, k)
			case !wanted && stop != nil:
				stop()
				delete(stops, k.name)
			}
		}
	}
	for _, stop := range stops {
		stop()
	}
}

// start runs a task in the background. stop returns once it has ended.
func (t *Telemetry) start(ctx context.Context, k task) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() { k.run(ctx, func(err error) { t.report(k, err) }) })
	return func() {
		cancel()
		running.Wait()
		t.report(k, nil)
	}
}

// report records a task's last result, and logs the first failure of a series.
func (t *Telemetry) report(k task, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if err == nil {
		delete(t.failing, k.name)
		return
	}
	n, known := t.failing[k.name]
	if !known {
		n = status.WatchNotice{Name: k.addon, Code: status.CodeTelemetry, Since: time.Now()}
		t.Logger.Warn("a task of an add-on fails, and is retried", "task", k.name, "err", err)
	}
	n.Text = "cannot " + k.name + ": " + strings.ReplaceAll(err.Error(), "\n", "; ")
	if t.failing == nil {
		t.failing = map[string]status.WatchNotice{}
	}
	t.failing[k.name] = n
}

// Notices returns the tasks that have been failing for a while.
func (t *Telemetry) Notices() (all []status.WatchNotice) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(t.failing)) {
		if n := t.failing[name]; time.Since(n.Since) >= failureGrace {
			all = append(all, n)
		}
	}
	return all
}

func (t *Telemetry) ship(ctx context.Context, report func(error)) {
	to := &collector{layout: t.Layout, tunnel: t.Cluster.Tunnels()}
	defer to.close()
	s := logship.Shipper{
		Master: t.Self.Name, Positions: filepath.Join(t.Layout.State(), layout.LogPositionsName), Send: to.send, Report: report, Logger: t.Logger,
	}
	if t.UnderSystemd {
		s.Sources = append(s.Sources, logship.Journal())
	}
	audit, theirs := t.Cluster.APIServer.ExtraArgs["audit-log-path"]
	if !theirs {
		audit = kube.AuditLog(t.Layout)
	}
	if filepath.IsAbs(audit) && !strings.HasPrefix(audit, "/dev/") { // otherwise it is off, or in the journal
		s.Sources = append(s.Sources, logship.Audit(audit))
	}
	s.Run(ctx)
}
