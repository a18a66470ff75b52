package collect

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"path/filepath"
	"sync"
	"time"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/status"
)

// Time limits.
const (
	CallTimeout = time.Second     // for one call
	Timeout     = 3 * time.Second // for a whole report
)

// overloadFactor multiplies the time limits on an overloaded machine. All its answers are slow, and the usual
// limits would report a cluster that works as down.
const overloadFactor = 5

// timeoutFactor returns the factor for the time limits. overloaded may be nil.
func timeoutFactor(overloaded func() bool) time.Duration {
	if overloaded != nil && overloaded() {
		return overloadFactor
	}
	return 1
}

// Config is what a Collector needs.
type Config struct {
	// Cluster is the configuration, with all masters and their addresses. Required.
	Cluster *config.Cluster
	// Layout has the CAs and the client certificates.
	Layout layout.Layout
	// Locals are the masters whose files are on this machine, by name: what their agents do not
	// report is read there. See Locals.
	Locals map[string]layout.Layout
	// FrontDoor is the host:port that all clients use. Empty: the one in the configuration or, if
	// that has no host, each master's own balancer.
	FrontDoor string
	// Dev and DevDir are copied into the report; see status.Report.
	Dev    bool
	DevDir string
	// Paused lists the frozen processes of a master of `hactl dev`; nil: do not ask.
	Paused func(ctx context.Context, l layout.Layout) []string

	// Overloaded reports whether this machine is, or has been since the last call, which makes a report wait
	// longer; nil: it never is.
	Overloaded func() bool

	// Node asks a master's agent over the network; see api.Client. Required.
	Node func(ctx context.Context, m config.Master) (*status.Node, error)
	// Socket asks the agent of a master on this machine through its unix socket; nil: do not ask.
	Socket func(ctx context.Context, l layout.Layout) (*status.Node, error)
	// Local replaces Local.Sources on machines with another supervisor.
	Local func(l layout.Layout) Sources
	// EtcdTLS is for connections to etcd; nil: use the client's files in Layout.
	EtcdTLS *tls.Config
	// Etcd replaces the questions to etcd in tests.
	Etcd func(ctx context.Context) (status.Etcd, []status.Singleton)
}

// Collector makes reports. Create it with New.
type Collector struct {
	cfg           Config
	call, timeout time.Duration // CallTimeout and Timeout, except in tests on slow machines
}

// New checks the configuration.
func New(cfg Config) (*Collector, error) {
	var faults []error
	if cfg.Cluster == nil {
		faults = append(faults, errors.New("collect: Cluster is required"))
	} else if len(cfg.Cluster.Masters) == 0 {
		faults = append(faults, errors.New("collect: the configuration names no masters"))
	}
	if cfg.Node == nil {
		faults = append(faults, errors.New("collect: Node is required"))
	}
	if err := errors.Join(faults...); err != nil {
		return nil, err
	}
	if cfg.FrontDoor == "" && cfg.Cluster.FrontDoor.Endpoint() != "" {
		cfg.FrontDoor = cfg.Cluster.EndpointAddress(config.Master{})
	}
	return &Collector{cfg: cfg, call: CallTimeout, timeout: Timeout}, nil
}

// Report asks everything concurrently, and returns a judged report of the answers after at most
// Timeout, or five times that on an overloaded machine. If an overload begins during a report that
// takes long enough to have missed an answer, it asks once more, with the longer limits.
func (c *Collector) Report(ctx context.Context) *status.Report {
	factor, began := timeoutFactor(c.cfg.Overloaded), time.Now()
	r := c.report(ctx, factor)
	if time.Since(began) >= c.call && timeoutFactor(c.cfg.Overloaded) > factor {
		if again := c.report(ctx, overloadFactor); ctx.Err() == nil {
			return again
		}
	}
	return r
}

// report makes one report, with time limits that are multiplied by factor.
func (c Collector) report(ctx context.Context, factor time.Duration) *status.Report {
	c.call, c.timeout = factor*c.call, factor*c.timeout
	if c.cfg.Etcd == nil {
		c.cfg.Etcd = c.etcd
	}
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	cl := c.cfg.Cluster
	n := len(cl.Masters)
	r := &status.Report{
		APIVersion: status.APIVersion, Kind: status.Kind, Cluster: cl.Name, Time: time.Now().Round(0).UTC(),
		Dev: c.cfg.Dev, DevDir: c.cfg.DevDir, Unknown: []status.Unknown{},
		Masters: make([]status.Master, n), APIServers: make([]status.APIServer, n), Balancers: make([]status.Balancer, n),
	}
	nodes, paused := make([]masterFacts, n), make([][]string, n)
	probes := newProber(filepath.Join(c.cfg.Layout.PKI(), "ca.crt"), c.call)

	var wg sync.WaitGroup
	wg.Go(func() { r.Etcd, r.Singletons = c.cfg.Etcd(ctx) })
	wg.Go(func() { r.Backups = c.backups(ctx) })
	wg.Go(func() { r.Addons = c.addons(ctx) })
	wg.Go(func() { r.Maintenance = c.maintenance(ctx) })
	if c.cfg.FrontDoor != "" {
		wg.Go(func() {
			a := probes.viaBalancer(ctx, c.cfg.FrontDoor)
			r.FrontDoor = &status.FrontDoor{Address: c.cfg.FrontDoor, Serving: a.ok, Why: a.why, Latency: status.In(a.took)}
		})
	}
	for i, m := range cl.Masters {
		wg.Go(func() { nodes[i] = c.node(ctx, m) })
		if local, here := c.cfg.Locals[m.Name]; here && c.cfg.Paused != nil {
			wg.Go(func() { paused[i] = c.cfg.Paused(ctx, local) })
		}
		wg.Go(func() {
			a := probes.apiServer(ctx, m.Name, cl.APIServerAddress(m))
			if a.Live == status.Yes {
				a.Version = c.kubernetesVersion(ctx, a.Address)
			}
			r.APIServers[i] = a
		})
		wg.Go(func() {
			a := probes.viaBalancer(ctx, cl.BalancerAddress(m))
			r.Balancers[i] = status.Balancer{
				Name: m.Name, Address: cl.BalancerAddress(m), Serving: a.ok, Why: a.why, Latency: status.In(a.took),
			}
		})
	}
	wg.Wait()

	for i, m := range cl.Masters {
		fill(r, i, m, nodes[i])
		r.Masters[i].Restore = c.restoreOn(m.Name)
		r.Masters[i].Paused = paused[i]
		if c.cfg.Dev {
			r.Masters[i].Root = c.cfg.Locals[m.Name].Root
		}
	}
	splitVIP(r, cl)
	status.Judge(r)
	return r
}

// fill adds what is known about a master's parts to the report.
func fill(r *status.Report, i int, m config.Master, t masterFacts) {
	master := &r.Masters[i]
	*master = status.Master{Name: m.Name, Address: m.Address, Spare: m.Spare, Agent: t.agent, ProcessesFrom: t.from}
	if n := t.node; n != nil {
		master.Processes, master.Certificates = n.Processes, n.Certificates
		master.Peers, master.Watchdog, master.Rendezvous, master.Outside = n.Peers, n.Watchdog, n.Rendezvous, n.Outside
		master.OwnEtcd, master.Blocked, master.Cache = n.OwnEtcd, n.Blocked, n.Cache
		if m.Name == r.Etcd.Leader { // the leader's agent acts, so its view replaces the others'
			r.Volumes, r.Failover = cmp.Or(n.Volumes, r.Volumes), cmp.Or(n.Failover, r.Failover)
		} else {
			r.Volumes, r.Failover = cmp.Or(r.Volumes, n.Volumes), cmp.Or(r.Failover, n.Failover)
		}
		if n.Balancer != nil {
			r.Balancers[i].Backends, r.Balancers[i].Connections = n.Balancer.Backends, n.Balancer.Connections
		}
		if n.Processes == nil {
			master.ProcessesFrom = ""
		}
	}
	r.Unknown = append(r.Unknown, unknowns(m.Name, t.unknown)...)
}
