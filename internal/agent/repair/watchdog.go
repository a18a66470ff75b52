package repair

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"path/filepath"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/hactl/hactl/internal/base/health"
	"github.com/hactl/hactl/internal/base/pressure"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/kube"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/ops/restart"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/internal/units"
	"github.com/hactl/hactl/internal/watchdog"
)

// client returns a client for the probes of one process.
func client(t *tls.Config) *http.Client {
	return health.NewClient(t)
}

func plain() *http.Client { return client(nil) }

// probes ask this master's parts whether they work.
type probes struct {
	cluster   *config.Cluster
	self      config.Master
	apiServer *http.Client
	admin     *http.Client // may read an API server's metrics
	etcd      *http.Client
	tls       *tls.Config // verifies API servers
}

func newProbes(c *config.Cluster, self config.Master, l layout.Layout) (*probes, error) {
	tlsConfig, err := pki.ClientTLS(pki.Files{CA: filepath.Join(l.PKI(), "ca.crt"), ServerName: pki.APIServerName})
	if err != nil {
		return nil, err
	}
	// Few certificates may read an API server's metrics; the one that it uses for kubelets may.
	adminConfig, err := pki.ClientTLS(pki.Files{
		CA: filepath.Join(l.PKI(), "ca.crt"), ServerName: pki.APIServerName,
		Cert: filepath.Join(l.PKI(), "apiserver-kubelet-client.crt"), Key: filepath.Join(l.PKI(), "apiserver-kubelet-client.key"),
	})
	if err != nil {
		return nil, err
	}
	return &probes{
		cluster: c, self: self, apiServer: client(tlsConfig), admin: client(adminConfig), etcd: plain(), tls: tlsConfig,
	}, nil
}

func (p *probes) apiServerReady(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	return watchdog.HTTP(p.apiServer, kube.APIServerHealth(p.cluster, p.self).Ready)(ctx)
}

// apiServerGrace is how long a new API server may fail its probe: it waits for etcd, and fills
// its caches.
const apiServerGrace = 90 * time.Second

// What a process that does not answer may be waiting for.
const (
	needsEtcd = "etcd"
	needsCPU  = "cpu"
	// needsAPI is any API server: without one the balancer cannot work.
	needsAPI = "apiserver"
)

func (a *Agent) newWatchdog() (*watchdog.Watchdog, error) {
	c := a.cfg.Cluster
	limits := c.Watchdog.Limits
	targets := []watchdog.Target{
		// The probe does not use the port for clients, which is closed until there is a quorum: a
		// member that waits for one is not ill.
		{
			Unit: master.Etcd, Needs: []string{needsCPU}, Probe: a.etcdProbe(), Grace: etcdGrace,
			Limits: limitsOf(limits, limits.Etcd), Goroutines: watchdog.Goroutines(a.probes.etcd, a.metricsURL(config.EtcdMetricsPort, "/metrics")),
		},
		{
			Unit: master.APIServer, Needs: []string{needsEtcd, needsCPU}, Fatal: []string{needsEtcd}, Grace: apiServerGrace,
			Probe:  watchdog.HTTP(a.probes.apiServer, kube.APIServerHealth(c, a.self).Alone),
			Limits: limitsOf(limits, limits.APIServer), Goroutines: a.probes.apiServerGoroutines(limits.APIServer),
		},
		{
			// Connect as a client: a balancer that accepts connections but forwards nothing is
			// hung, too.
			Unit: master.Balancer, Needs: []string{needsAPI, needsCPU}, Probe: a.probes.handshake(c.BalancerAddress(a.self)),
			Limits: limitsOf(limits, limits.LoadBalancer), Goroutines: watchdog.Goroutines(plain(), a.metricsURL(config.BalancerMetricsPort, "/metrics")),
		},
	}
	for i, s := range c.Singletons {
		podmaster := plain()
		targets = append(targets, watchdog.Target{
			Unit: master.Podmaster + s.Name, Needs: []string{needsEtcd, needsCPU}, Fatal: []string{needsEtcd},
			Probe:  watchdog.HTTP(podmaster, "http://"+c.PodmasterMetricsAddress(a.self, i)+"/livez"),
			Limits: limitsOf(limits, limits.Podmaster), Goroutines: watchdog.Goroutines(podmaster, "http://"+c.PodmasterMetricsAddress(a.self, i)+"/metrics"),
		})
	}
	p := restart.NewPermits(restart.PermitsConfig{
		Client: a.etcd.cluster, Self: a.self.Name, Probes: a.restartProbes(), Turns: watchdog.Turns{Index: a.index(), Masters: len(c.Masters)},
		Window: c.Watchdog.Window, Budget: c.Watchdog.ClusterBudget, File: filepath.Join(a.cfg.Layout.State(), layout.RestartsAloneName),
	})
	a.permits = p
	notices := append(disks(a.cfg.Layout, limits.DiskFree), watchdog.Notice{Name: "clock", Reason: watchdog.ClockSkew, Check: a.clocks.check},
		watchdog.Notice{Name: "certificates", Reason: notRenewed, Check: a.certificates.check})
	return watchdog.New(watchdog.Config{
		Notices:      notices,
		Decided:      func(d watchdog.Decision) { a.events.Record(decided(d)) },
		Targets:      targets,
		Dependencies: map[string]health.Check{needsEtcd: a.etcd.quorum, needsCPU: pressure.CPU, needsAPI: a.probes.anyAPIServer},
		Supervisor:   a.supervisor(),
		Policy:       watchdog.PolicyOf(c.Watchdog),
		Permit:       p.Permit,
		StateFile:    a.stateFile(),
		Logger:       a.cfg.Logger, Registerer: a.registry,
	})
}

// index is this master's position among all masters.
func (a *Agent) index() int {
	return slices.IndexFunc(a.cfg.Cluster.Masters, func(m config.Master) bool { return m.Name == a.self.Name })
}

func (a *Agent) metricsURL(port int, path string) string {
	return "http://" + net.JoinHostPort(a.self.MetricsAddress(), strconv.Itoa(port)) + path
}

func limitsOf(all config.Limits, l config.Limit) watchdog.Limits {
	return watchdog.Limits{Memory: uint64(l.Memory), Files: all.Files, Goroutines: l.Goroutines}
}

func (a *Agent) supervisor() *supervisor { return &supervisor{Manager: a.cfg.Manager, asked: &a.asked} }

// supervisor gives the watchdog the units' main processes, and records when it last asked, which
// it does once a round.
type supervisor struct {
	units.Manager
	asked *atomic.Pointer[time.Time]
}

// Restart implements watchdog.Supervisor. A balancer that has only grown too large starts its own
// successor if it can: while a balancer stops, its socket keeps accepting connections, and new
// clients would have to wait.
func (s *supervisor) Restart(ctx context.Context, unit string, force bool) error {
	if m, can := s.Manager.(interface {
		Succeed(ctx context.Context, unit string) error
	}); can && unit == master.Balancer && !force {
		if m.Succeed(ctx, unit) == nil {
			return nil
		}
	}
	return s.Manager.Restart(ctx, unit, force)
}

// Processes implements watchdog.Supervisor.
func (s *supervisor) Processes(ctx context.Context) (map[string]watchdog.Process, error) {
	now := time.Now()
	s.asked.Store(&now)
	states, err := s.Units(ctx)
	if err != nil {
		return nil, err
	}
	out := make(map[string]watchdog.Process, len(states))
	for _, st := range states {
		pid := st.MainPID
		if st.Active == units.Deactivating { // it answers less and less, and its supervisor will end it
			pid = 0
		}
		out[st.Name] = watchdog.Process{PID: pid, Since: st.Since, Off: st.Active == units.Inactive, Again: st.Restarts}
	}
	return out, nil
}

// watchdogTurns returns an error if the watchdog has not started a round for several periods.
func (a *Agent) watchdogTurns(context.Context) error {
	w := a.cfg.Cluster.Watchdog
	limit := 5*w.Every + 2*w.Timeout
	if last := a.asked.Load(); last != nil && time.Since(*last) > limit {
		return errNotTurning
	}
	return nil
}
