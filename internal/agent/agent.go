package agent

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net"
	"strconv"
	"time"

	"github.com/hactl/hactl/internal/agent/keys"
	"github.com/hactl/hactl/internal/agent/kubetasks"
	"github.com/hactl/hactl/internal/agent/member"
	"github.com/hactl/hactl/internal/agent/peers"
	"github.com/hactl/hactl/internal/agent/repair"
	"github.com/hactl/hactl/internal/agent/spare"
	"github.com/hactl/hactl/internal/agent/supervise"
	"github.com/hactl/hactl/internal/agent/withdraw"
	"github.com/hactl/hactl/internal/api"
	"github.com/hactl/hactl/internal/backup/ledger"
	"github.com/hactl/hactl/internal/base/health"
	"github.com/hactl/hactl/internal/base/logging"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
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
	Logger        *slog.Logger // nil: nothing is logged
}

// Agent is the agent of one master. No part has access to it.
type Agent struct {
	*shared
	optionalParts
	group    *supervise.Group
	parts    []supervise.Part
	notifier notifier

	// The parts that the API or another part takes an input from, or whose creation can fail.
	rotations   *keys.Rotations
	gossip      *peers.Gossip
	clocks      *peers.Clocks
	ports       *peers.Ports
	rendezvous  *peers.Rendezvous
	rejoiner    *member.Rejoiner
	upkeep      *member.Upkeep
	watchdog    *repair.Watchdog
	quarantine  *repair.Quarantine
	maintenance *withdraw.Keeper
	missing     *spare.Missing
	standby     *spare.Standby // nil: this machine is no spare
	ledger      *ledger.Ledger
	addons      *addonParts
	troubles    *kubetasks.Troubles
	nodes       *kubetasks.Nodes
	cache       *kubetasks.CacheCheck
	failures    *partFailures
}

// New creates an agent's parts without starting them. It returns an error if the master's keys or
// certificates are missing or invalid.
func New(cfg Config) (*Agent, error) {
	cfg.Logger = cmp.Or(cfg.Logger, logging.Discard())
	if cfg.Notify == nil {
		cfg.Notify = func(string) {}
	}
	s, err := newShared(cfg)
	if err != nil {
		return nil, fmt.Errorf("agent: %w", err)
	}
	a, err := wire(s)
	if err != nil {
		return nil, fmt.Errorf("agent: %w", err)
	}
	a.addParts()
	a.notifier = notifier{Notify: cfg.Notify, Every: cfg.WatchdogEvery, Alive: a.watchdog.Alive}
	return a, nil
}

// Run runs the agent until ctx ends or the agent has to be restarted. It returns an error if one of
// its ports is taken.
func (a *Agent) Run(ctx context.Context) error {
	defer a.Etcd.Close()
	tcp, err := net.Listen("tcp", a.Cluster.AgentAddress(a.Self))
	if err != nil {
		return fmt.Errorf("agent: %w", err)
	}
	defer tcp.Close()
	local, err := api.ListenUnix(a.Layout.AgentSocket())
	if err != nil {
		return fmt.Errorf("agent: %w", err)
	}
	defer local.Close()
	metrics, err := net.Listen("tcp", net.JoinHostPort(a.Self.MetricsAddress(), strconv.Itoa(config.AgentMetricsPort)))
	if err != nil {
		return fmt.Errorf("agent: %w", err)
	}
	defer metrics.Close()
	server, err := a.newAPI(tcp, local)
	if err != nil {
		return fmt.Errorf("agent: %w", err)
	}
	serveMetrics := func(ctx context.Context) error { return health.Serve(ctx, metrics, a.endpoints()) }
	return a.group.Run(ctx, append(a.parts,
		supervise.Part{Name: "metrics", Runner: supervise.Func(serveMetrics), Essential: true},
		supervise.Part{Name: "api", Runner: server, Essential: true},
		supervise.Part{Name: "notify", Runner: a.notifier},
	)...)
}
