package agent

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"

	"github.com/hactl/hactl/internal/agent/etcdconn"
	"github.com/hactl/hactl/internal/agent/lifecycle"
	"github.com/hactl/hactl/internal/agent/probe"
	"github.com/hactl/hactl/internal/agent/report"
	"github.com/hactl/hactl/internal/agent/spare"
	"github.com/hactl/hactl/internal/agent/supervise"
	"github.com/hactl/hactl/internal/api"
	"github.com/hactl/hactl/internal/base/health"
	"github.com/hactl/hactl/internal/base/logging"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/lb"
	"github.com/hactl/hactl/internal/ops/restart"
	"github.com/hactl/hactl/internal/status/event"
	"github.com/hactl/hactl/internal/units"
)

// Config is the configuration of an Agent.
type Config struct {
	Cluster *config.Cluster
	Name    string // of the master
	Layout  layout.Layout
	// Manager supervises this master's units.
	Manager units.Manager
	// Notify sends the service's state in the format of sd_notify; nil: it is not sent.
	Notify func(state string)
	// WatchdogEvery is the pause between two WATCHDOG=1 notifications. They are only sent while
	// the watchdog finishes its rounds in time. Zero: none are sent.
	WatchdogEvery time.Duration
	// RebootAfter is how long this host must be quarantined before it may reboot (watchdog.reboot in
	// the configuration). Default 5 minutes.
	RebootAfter time.Duration
	Logger      *slog.Logger // nil: nothing is logged
}

// Agent is the agent of one master. No part has access to it.
type Agent struct {
	cfg     Config
	self    config.Master
	index   int  // of self among all masters
	isSpare bool // this machine has no member, and waits for a lost master

	// What several parts are given.
	key      []byte // the gossip key
	registry *prometheus.Registry
	events   *event.Recorder
	etcd     *etcdconn.Conn
	probes   *probe.Probes
	balancer *lb.Client
	safety   *restart.Probes // decides whether the cluster can do without a unit

	group supervise.Group
	parts parts
}

// New creates an agent's parts without starting them. It returns an error if the master's keys or
// certificates are missing or invalid.
func New(cfg Config) (*Agent, error) {
	if cfg.Logger == nil {
		cfg.Logger = logging.Discard()
	}
	if cfg.Notify == nil {
		cfg.Notify = func(string) {}
	}
	index := slices.IndexFunc(cfg.Cluster.Masters, func(m config.Master) bool { return m.Name == cfg.Name })
	if index < 0 {
		return nil, fmt.Errorf("agent: no master %q in the configuration", cfg.Name)
	}
	a := &Agent{
		cfg: cfg, self: cfg.Cluster.Masters[index], index: index, isSpare: spare.StandsBy(cfg.Cluster, cfg.Layout),
		registry: prometheus.NewRegistry(), events: event.NewRecorder(cfg.Layout.EventsFile(), cfg.Name, cfg.Logger),
		balancer: lb.NewClient(cfg.Layout.LBAdminSocket()), group: supervise.Group{Logger: cfg.Logger},
	}
	a.registry.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	a.parts.failures = report.NewPartFailures(&a.group, a.events.Record, a.registry)
	// Each of these may use what those before it have created.
	for _, wire := range []func() error{a.wireShared, a.wireMember, a.wirePeers, a.wireRepair, a.wireJobs, a.wireKubernetes, a.wireAddons} {
		if err := wire(); err != nil {
			return nil, fmt.Errorf("agent: %w", err)
		}
	}
	return a, nil
}

// Run runs the agent until ctx ends or the agent has to be restarted. It returns an error if one of
// its ports is taken.
func (a *Agent) Run(ctx context.Context) error {
	defer a.etcd.Close()
	tcp, err := net.Listen("tcp", a.cfg.Cluster.AgentAddress(a.self))
	if err != nil {
		return fmt.Errorf("agent: %w", err)
	}
	defer tcp.Close()
	local, err := api.ListenUnix(a.cfg.Layout.AgentSocket())
	if err != nil {
		return fmt.Errorf("agent: %w", err)
	}
	defer local.Close()
	metrics, err := net.Listen("tcp", net.JoinHostPort(a.self.MetricsAddress(), strconv.Itoa(config.AgentMetricsPort)))
	if err != nil {
		return fmt.Errorf("agent: %w", err)
	}
	defer metrics.Close()
	server, err := a.newAPI(tcp, local)
	if err != nil {
		return fmt.Errorf("agent: %w", err)
	}
	return a.group.Run(ctx, append(a.list(),
		supervise.Part{Name: "metrics", Run: func(ctx context.Context) error { return health.Serve(ctx, metrics, a.endpoints()) }, Essential: true},
		supervise.Part{Name: "api", Run: server.Run, Essential: true},
		supervise.Part{Name: "notify", Run: lifecycle.Notifier{Notify: a.cfg.Notify, Every: a.cfg.WatchdogEvery, Alive: a.parts.watchdog.Alive}.Run},
	)...)
}
