package agent

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"path/filepath"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"

	"github.com/hactl/hactl/internal/agent/supervise"
	"github.com/hactl/hactl/internal/api"
	"github.com/hactl/hactl/internal/base/beat"
	"github.com/hactl/hactl/internal/base/health"
	"github.com/hactl/hactl/internal/base/logging"
	"github.com/hactl/hactl/internal/base/version"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/drill"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/lb"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/mesh/gossip"
	"github.com/hactl/hactl/internal/ops/restart"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/status/collect"
	"github.com/hactl/hactl/internal/status/event"
	"github.com/hactl/hactl/internal/units"
	"github.com/hactl/hactl/internal/watchdog"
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
	// RebootAfter is how long this host must be marked before it may reboot (watchdog.reboot in
	// the configuration). Default 5 minutes.
	RebootAfter time.Duration
	Logger      *slog.Logger // nil: nothing is logged
}

// Agent is the agent of one master.
type Agent struct {
	cfg        Config
	self       config.Master
	registry   *prometheus.Registry
	gossip     *gossip.Node
	rendezvous *rendezvousHost
	watchdog   *watchdog.Watchdog
	etcd       *etcdAccess
	learners   *learners
	keeper     *keeper
	syncTime   atomic.Int64 // about how many ms etcd's disk takes for a write; 0: unknown
	rejoiner   *rejoiner
	probes     *probes
	events     *event.Recorder
	clocks     clocks
	ports      ports
	permits    *restart.Permits
	marker     *marker
	binder     binder
	upgrader   *upgrader
	orders     orders
	troubles   troubles

	certificates *certificates
	backups      *backups
	isSpare      bool // this machine has no member, and waits for a lost master
	standby      *standby
	missing      *missing
	drills       *drill.Target
	cache        atomic.Pointer[status.Cache] // what the API server served at the last check; nil: unknown
	asked        atomic.Pointer[time.Time]    // when the watchdog last started a round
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
	self, ok := cfg.Cluster.MasterByName(cfg.Name)
	if !ok {
		return nil, fmt.Errorf("agent: no master %q in the configuration", cfg.Name)
	}
	a := &Agent{cfg: cfg, self: self, registry: prometheus.NewRegistry(), isSpare: standsBy(cfg.Cluster, cfg.Layout)}
	a.registry.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	a.events = event.NewRecorder(cfg.Layout.EventsFile(), self.Name, cfg.Logger)
	host, err := master.New(cfg.Cluster, self.Name, cfg.Layout, master.Programs{})
	if err != nil {
		return nil, fmt.Errorf("agent: %w", err)
	}
	a.certificates = newCertificates(host, a.events.Record, cfg.Logger, a.registry)
	a.certificates.ensure() // all parts below read them
	if a.etcd, err = newEtcdAccess(cfg.Cluster, a.index(), cfg.Layout); err != nil {
		return nil, fmt.Errorf("agent: %w", err)
	}
	if a.learners, err = newLearners(cfg.Cluster, cfg.Layout, a.etcd, cfg.Logger); err != nil {
		return nil, fmt.Errorf("agent: %w", err)
	}
	if a.rejoiner, err = a.newRejoiner(); err != nil {
		return nil, fmt.Errorf("agent: %w", err)
	}
	if a.probes, err = newProbes(cfg.Cluster, self, cfg.Layout); err != nil {
		return nil, fmt.Errorf("agent: %w", err)
	}
	if a.gossip, err = a.newGossip(); err != nil {
		return nil, fmt.Errorf("agent: %w", err)
	}
	if a.rendezvous, err = a.newRendezvousHost(); err != nil {
		return nil, fmt.Errorf("agent: %w", err)
	}
	if a.watchdog, err = a.newWatchdog(); err != nil {
		return nil, fmt.Errorf("agent: %w", err)
	}
	a.marker = a.newMarker()
	if a.backups, err = a.newBackups(); err != nil {
		return nil, fmt.Errorf("agent: %w", err)
	}
	if a.keeper, err = a.newKeeper(); err != nil {
		return nil, fmt.Errorf("agent: %w", err)
	}
	a.binder = binder{a.troubles.binding(host.Bind), cfg.Logger}
	a.upgrader = a.newUpgrader()
	a.missing = a.newMissing()
	a.drills = a.newDrills()
	if a.isSpare {
		a.standby = a.newStandby()
	}
	return a, nil
}

func (a *Agent) newGossip() (*gossip.Node, error) {
	key, err := gossipKey(a.cfg.Layout)
	if err != nil {
		return nil, err
	}
	c := a.cfg.Cluster
	g := gossip.Config{
		Name: a.self.Name, Cluster: c.Name, Bind: c.GossipAddress(a.self), Key: key,
		Meta:   a.meta(false),
		Logger: a.cfg.Logger, Registerer: a.registry,
	}
	for _, m := range c.Masters {
		g.Peers = append(g.Peers, gossip.Seed{Name: m.Name, Address: c.GossipAddress(m)})
	}
	return gossip.New(g)
}

func gossipKey(l layout.Layout) ([]byte, error) {
	store, err := pki.New(pki.Config{Dir: l.PKI()})
	if err != nil {
		return nil, err
	}
	return store.ReadGossipKey()
}

// meta is what this master tells the others by gossip.
func (a *Agent) meta(ready bool) gossip.Meta {
	c := a.cfg.Cluster
	return gossip.Meta{
		Version: version.Release, APIServer: c.APIServerAddress(a.self), Balancer: c.BalancerAddress(a.self),
		Agent: c.AgentAddress(a.self), Ready: ready, Sync: int(a.syncTime.Load()),
	}
}

// Run runs the agent until ctx ends, then stops its parts in reverse order.
func (a *Agent) Run(ctx context.Context) error {
	defer a.etcd.close()
	c := a.cfg.Cluster
	tcp, err := net.Listen("tcp", c.AgentAddress(a.self))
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
	tlsConfig, err := api.ServerTLS(a.cfg.Layout)
	if err != nil {
		return fmt.Errorf("agent: %w", err)
	}
	endpoints := health.Endpoints{
		Live:     map[string]health.Check{"watchdog": a.watchdogTurns},
		Ready:    map[string]health.Check{"watchdog": a.watchdogTurns, "names": func(context.Context) error { return a.gossip.Conflicts() }},
		Gatherer: a.registry,
	}
	shown, err := a.shown()
	if err != nil {
		return fmt.Errorf("agent: %w", err)
	}
	readersCA, err := pki.Authorities(filepath.Join(a.cfg.Layout.PKI(), "ca.crt"))
	if err != nil {
		return fmt.Errorf("agent: %w", err)
	}
	server, err := api.New(api.Config{
		Listener: tcp, TLS: tlsConfig, Masters: a.masterAddresses(), Local: local, Node: a.node, Health: endpoints,
		Master: a.self.Name, Watchdog: a.watchdog,
		Holding: func(context.Context) (etcddata.Holding, error) {
			return etcddata.ReadHolding(a.cfg.Layout.State(), a.cfg.Layout.EtcdData()), nil
		},
		Generation: a.generation,
		History:    a.history,
		Discard:    func(d etcddata.Discard) error { return d.Order(a.cfg.Layout.State()) },
		Handlers:   a.handlers(),
		Shown:      shown,
		ReadersCA:  readersCA,
		Missing:    a.missing.answer,
		Events:     func(_ context.Context, q event.Query) ([]event.Event, error) { return a.events.Read(q) },
		Logger:     a.cfg.Logger, Registerer: a.registry,
	})
	if err != nil {
		return fmt.Errorf("agent: %w", err)
	}
	services := []supervise.Service{
		{Name: "supervisor", Run: a.followSupervisor},
		{Name: "events", Run: a.events.Run},
		{Name: "certificates", Run: a.certificates.run},
		{Name: "units", Run: a.followUnits},
		{Name: "clocks", Run: a.compareClocks},
		{Name: "ports", Run: a.checkPorts},
		{Name: "gossip", Run: a.gossip.Run},
		{Name: "rendezvous", Run: a.rendezvous.Run},
		{Name: "backups", Run: a.backups.Run},
		{Name: "configuration", Run: a.followConfig},
		{Name: "rotations", Run: a.followRotations},
		{Name: "orders to upgrade", Run: a.upgrader.news.Run},
		{Name: "upgrade", Run: a.upgrader.Run},
		{Name: "drills", Run: a.drills.Run},
		{Name: "watchdog", Run: a.watchdog.Run},
	}
	services = append(services, a.ownServices()...)
	services = append(services,
		supervise.Service{Name: "metrics", Run: func(ctx context.Context) error { return health.Serve(ctx, metrics, endpoints) }},
		supervise.Service{Name: "api", Run: server.Run},
		supervise.Service{Name: "notify", Run: a.notify},
	)
	return (&supervise.Group{Logger: a.cfg.Logger, Services: services}).Run(ctx)
}

// ownServices are the services for this master's member and programs. A spare has neither, and
// runs one that waits for a lost master.
func (a *Agent) ownServices() []supervise.Service {
	if a.isSpare {
		return []supervise.Service{{Name: "standby", Run: a.standby.Run}}
	}
	services := []supervise.Service{
		{Name: "voters", Run: a.etcd.followVoters},
		{Name: "stand-in for etcd", Run: a.standIn},
		{Name: "hints", Run: a.hint},
		{Name: "backends", Run: a.followBackends},
		{Name: "learners", Run: a.learners.Run},
		{Name: "rejoin", Run: a.rejoiner.Run},
		{Name: "exchanges", Run: a.followExchanges},
		{Name: "cache", Run: a.checkCache},
		{Name: "upkeep", Run: a.keeper.Run},
		{Name: "trends", Run: a.newTrends().Run},
		{Name: "bindings", Run: a.binder.Run},
		{Name: "webhooks", Run: a.explainStart},
		{Name: "marks", Run: a.marker.marks.Run},
		{Name: "mark", Run: a.marker.run},
		{Name: "serving certificates", Run: a.newApprover().Run},
		{Name: "nodes", Run: a.newNodes().Run},
	}
	if a.cfg.Cluster.HasSpares() {
		services = append(services, supervise.Service{Name: "missing", Run: a.missing.Run})
	}
	return services
}

// followSupervisor runs the manager if it has to run: the one for systemd listens to signals on
// the bus.
func (a *Agent) followSupervisor(ctx context.Context) error {
	if r, ok := a.cfg.Manager.(interface {
		Run(ctx context.Context) error
	}); ok {
		return r.Run(ctx)
	}
	<-ctx.Done()
	return nil
}

// notify reports to the supervisor that the agent serves, and then that it is alive while the
// watchdog finishes its rounds.
func (a *Agent) notify(ctx context.Context) error {
	a.cfg.Notify("READY=1")
	if a.cfg.WatchdogEvery <= 0 {
		<-ctx.Done()
		return nil
	}
	for {
		if a.watchdogTurns(ctx) == nil {
			a.cfg.Notify("WATCHDOG=1")
		}
		select {
		case <-ctx.Done():
			a.cfg.Notify("STOPPING=1")
			return nil
		case <-beat.After(a.cfg.WatchdogEvery):
		}
	}
}

// node returns the answer to GET /v1/node.
func (a *Agent) node(ctx context.Context) (*status.Node, error) {
	sources := collect.Local{Layout: a.cfg.Layout, Manager: a.cfg.Manager}.Sources()
	sources.Name, sources.Address, sources.Version = a.self.Name, a.self.Address, version.Release
	sources.Peers = a.peers
	sources.Watchdog = a.watchdogStatus
	sources.OwnEtcd = a.rejoiner.ownEtcd()
	sources.OwnEtcd.Sync = status.In(time.Duration(a.syncTime.Load()) * time.Millisecond)
	sources.OwnEtcd.FullIn = status.In(time.Duration(a.keeper.growth.fullIn.Load()))
	if a.isSpare {
		sources.OwnEtcd.Spare = a.standby.reported.Load()
	}
	n := collect.Gather(ctx, sources)
	n.Cache = a.cache.Load()
	n.Rendezvous, n.Blocked = a.rendezvous.status(), a.ports.blocked()
	return n, nil
}

func (a *Agent) peers(context.Context) ([]status.Peer, error) {
	seen, _ := a.gossip.Peers()
	var peers []status.Peer
	for _, p := range seen {
		if !p.Self {
			peers = append(peers, status.Peer{Name: p.Name, Address: p.Address, State: string(p.State)})
		}
	}
	return peers, nil
}

func (a *Agent) watchdogStatus(context.Context) (*status.Watchdog, error) {
	s, _ := a.watchdog.Status()
	out := &status.Watchdog{Paused: s.Paused, Targets: []status.WatchTarget{}}
	for _, u := range s.Units {
		state := "ok"
		if u.Fails > 0 {
			state = "failing"
		}
		if u.Action.Kind != watchdog.None {
			state = string(u.Action.Kind)
		}
		out.Targets = append(out.Targets, status.WatchTarget{
			Name: u.Unit, State: state, Held: held(u.Action), Reason: u.Action.String(), Paused: u.Paused && !s.Paused,
		})
	}
	if m := a.marker.marked.Load(); m != nil && m.On {
		out.Marked = m.Reason
	}
	for _, n := range s.Notices {
		out.Notices = append(out.Notices, status.WatchNotice{Name: n.Name, Code: noticeCode(n.Reason), Text: n.Detail, Since: n.Since})
	}
	if n := a.keeper.growth.reported.Load(); n != nil {
		out.Notices = append(out.Notices, *n)
	}
	out.Notices = append(out.Notices, a.orders.unfinished(a.self.Name, time.Now())...)
	out.Notices = append(out.Notices, a.troubles.notices()...)
	out.Notices = append(out.Notices, a.upgrader.underWay(time.Now())...)
	return out, nil
}

// noticeCode is the status's code for a notice.
func noticeCode(r watchdog.Reason) string {
	switch r {
	case watchdog.ClockSkew:
		return status.CodeClockSkew
	case notRenewed:
		return status.CodeCertificateOverdue
	default:
		return status.CodeDiskLow
	}
}

// held reports whether the watchdog wants to restart a unit but may not. Waiting for a failed
// dependency, or for the supervisor's answer, does not count.
func held(a watchdog.Action) bool {
	if a.Kind != watchdog.Hold {
		return false
	}
	switch a.Reason {
	case watchdog.BudgetUsed, watchdog.Refused, watchdog.Paused:
		return true
	default:
		return false
	}
}

// readyEvery is the pause between two updates of what this master gossips about itself. Nobody
// needs that quickly.
const readyEvery = 5 * time.Second

// hint makes this master's balancer probe a backend at once if its master looks ill to gossip,
// and gossips whether our API server is ready. Only the balancer's own probe decides.
func (a *Agent) hint(ctx context.Context) error {
	balancer := lb.NewClient(a.cfg.Layout.LBAdminSocket())
	ill := map[string]bool{}
	said := a.meta(false)
	due := beat.After(readyEvery)
	for {
		peers, changed := a.gossip.Peers()
		for _, p := range peers {
			now := p.State == gossip.Suspect || p.State == gossip.Dead || p.State == gossip.Left
			if now && !ill[p.Name] {
				if err := a.suspect(ctx, balancer, p.Name); err != nil {
					a.cfg.Logger.Debug("the balancer did not get the hint about a backend", "backend", p.Name, "err", err)
				}
			}
			ill[p.Name] = now
		}
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		case <-due:
			due = beat.After(readyEvery)
			if now := a.meta(a.probes.apiServerReady(ctx) == nil); now != said {
				said = now
				if err := a.gossip.SetMeta(now); err != nil {
					a.cfg.Logger.Warn("the API server's new state could not be gossiped", "err", err)
				}
			}
		}
	}
}

func (a *Agent) suspect(ctx context.Context, balancer *lb.Client, name string) error {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	return balancer.Suspect(ctx, name)
}

// stateFile is where the watchdog records its restarts.
func (a *Agent) stateFile() string {
	return filepath.Join(a.cfg.Layout.State(), "watchdog.json")
}

var errNotTurning = errors.New("the watchdog's loop is stuck")

func (a *Agent) masterAddresses() []netip.Addr {
	var out []netip.Addr
	for _, m := range a.cfg.Cluster.Masters {
		if ip, err := netip.ParseAddr(m.Address); err == nil {
			out = append(out, ip)
		}
	}
	return out
}
