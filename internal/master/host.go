package master

import (
	"fmt"
	"path/filepath"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/kube"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/internal/units"
)

// Host is one master: its name, its file layout, and its programs.
type Host struct {
	config   *config.Cluster
	self     config.Master
	layout   layout.Layout
	programs Binaries
}

// New returns the master called name. It returns an error if the configuration has none.
func New(c *config.Cluster, name string, l layout.Layout, p Binaries) (*Host, error) {
	self, ok := c.MasterByName(name)
	if !ok {
		return nil, fmt.Errorf("no master %q in the configuration", name)
	}
	return &Host{config: c, self: self, layout: l, programs: p}, nil
}

// WriteFiles writes the master's certificates, kubeconfigs and Kubernetes' own files, unless they
// are up to date. The CAs and the encryption key must exist.
func (h *Host) WriteFiles() error {
	if _, err := h.EnsureCertificates(false); !pki.Usable(err) {
		return err
	}
	_, err := kube.WriteFiles(h.layout, h.config)
	return err
}

// WriteSharedFiles is WriteFiles without the kubeconfigs, which another installer's programs may still use.
func (h *Host) WriteSharedFiles() error {
	if _, err := kube.WriteFiles(h.layout, h.config); err != nil {
		return err
	}
	leaves, err := h.Leaves()
	if err != nil {
		return err
	}
	store, err := h.store(false)
	if err == nil {
		_, err = store.EnsureLeaves(leaves)
	}
	return err
}

// Units returns the master's units in the order of starting; they are stopped in reverse. etcd
// starts first and stops last, since all others need it. The agent starts last, so that its
// watchdog stops before the units that it watches.
func (h *Host) Units() ([]units.Unit, error) {
	apiserver, err := kube.APIServer(h.layout, h.config, h.self.Name)
	if err != nil {
		return nil, err
	}
	server := units.Unit{
		Name: APIServer, Description: "Kubernetes API server",
		Exec:   apiserver,
		Notify: true, After: []string{Etcd},
		StartTimeout: apiServerStart, StopTimeout: kube.StopTimeout(h.config),
	}
	if h.config.Proxy.APIServer {
		if server.Env, err = h.config.ProxyConfig().Environ(); err != nil {
			return nil, err
		}
	}
	units := []units.Unit{h.hactl(Etcd, "etcd member", 30*time.Second, "etcd", "run")}
	if h.config.Tunnels() {
		units = append(units, h.hactl(Egress, "the API server's way to Services", 10*time.Second, "egress", "proxy"))
		server.After = append(server.After, Egress) // and so it stops first
	}
	units = append(units, server, h.hactl(Balancer, "load balancer", 10*time.Second, "lb", "run", "--from-masters"))
	for i, s := range h.config.Singletons {
		u, err := h.singleton(i, s)
		if err != nil {
			return nil, err
		}
		units = append(units, u)
	}
	units = append(units, h.hactl(Agent, "agent: gossip, watchdog, status", 30*time.Second, "agent"))
	for i := range units {
		units[i].LogFile = h.layout.LogFile(units[i].Name)
	}
	return units, nil
}

// VIPUnit is not among Units, since it needs a supervisor that opens the balancer's sockets. It stops before the
// balancer, which closes its clients' connections for the hand-over.
func (h *Host) VIPUnit() units.Unit {
	u := h.hactl(VIP, "virtual IP, on one master at a time", 10*time.Second, "vip")
	u.After, u.LogFile = []string{Balancer}, h.layout.LogFile(VIP)
	hooks := h.config.FrontDoor.VIPHooks
	u.StopTimeout += hooks.Limit()
	cert, key := h.leaseClient(len(hooks.Take)+len(hooks.Release) > 0)
	u.Env = []string{"HACTL_VIP_CERTFILE=" + cert, "HACTL_VIP_KEYFILE=" + key} // an older hactl would not start with flags
	return u
}

// etcdStart is how long a member may take to start: until enough other masters are up, which may
// take for ever. Restarting it would not help.
const etcdStart = 10 * 365 * 24 * time.Hour

// apiServerStart is how long an API server may take until it listens. A slow machine needs more than
// systemd's 90 s, and a restart would make it start over. The agent's watchdog finds one that hangs.
const apiServerStart = 20 * time.Minute

// hactl returns a unit that runs one of hactl's own commands.
func (h *Host) hactl(name, description string, watchdog time.Duration, command ...string) units.Unit {
	args := append([]string{h.programs.Hactl}, command...)
	args = append(args, "--name", h.self.Name)
	args = append(args, h.layout.RootArgs()...)
	u := units.Unit{
		Name: name, Description: description, Exec: args,
		Notify: true, WatchdogSec: watchdog, StopTimeout: 30 * time.Second,
	}
	if name == Etcd {
		u.StartTimeout = etcdStart
	}
	return u
}

// singleton returns the podmaster of the i-th singleton, which runs the program as its child.
func (h *Host) singleton(i int, s config.Singleton) (units.Unit, error) {
	command, err := kube.Singleton(h.layout, h.config, h.self.Name, s.Name)
	if err != nil {
		return units.Unit{}, err
	}
	s.TTL = h.ttl(s)
	cert, key := h.leaseClient(len(s.Command) > 0)
	args := []string{
		h.programs.Podmaster,
		"--etcd-servers", strings.Join(h.etcdServers(), ","),
		"--etcd-cafile", filepath.Join(h.layout.PKI(), "etcd/ca.crt"),
		"--etcd-certfile", cert,
		"--etcd-keyfile", key,
		"--key", s.Name,
		"--whoami", h.self.Name,
		"--ttl", s.TTL.String(),
		"--listen-metrics", h.config.PodmasterMetricsAddress(h.self, i),
	}
	if url := h.healthURL(s); url != "" {
		args = append(args, "--health-url", url)
		if len(s.Command) == 0 {
			// Use the loopback address, and the certificate that it has as a client.
			args = append(args, "--health-insecure")
		}
	}
	env := append(h.quickTerms(s), "PODMASTER_PATIENT=true", "PODMASTER_ETCD_MEMBER="+filepath.Join(h.layout.State(), layout.EtcdIntentName))
	if s.Name == config.KubeScheduler && h.config.WarmScheduler() {
		env = append(env, "PODMASTER_WARM_SCHEDULER=true") // an older podmaster ignores it, and runs the same command cold
	}
	if h.isOnOnlyMaster(s) {
		// The controller manager exits after 10 s without a healthy API server, and each start takes CPU
		// time from that server. With more masters, a holder that waits would keep the others from working.
		env = append(env, "PODMASTER_NEEDS_URL=http://"+h.self.BalancerMetricsAddress()+"/readyz")
	}
	return units.Unit{
		Name: Podmaster + s.Name, Description: s.Name + ", on one master at a time",
		Exec:   append(append(args, "--"), command...),
		Env:    env,
		Notify: true,
		// This is the dead man's switch. Only a renewal of the lock pings it, and it must fire
		// before another candidate may take over.
		WatchdogSec: s.TTL - s.TTL/6,
		After:       []string{Balancer}, StopTimeout: 30 * time.Second,
	}, nil
}

// leaseClient returns the files with which a unit holds its lease. A unit that runs the user's programs
// keeps hactl's own certificate unless security.singletons is strict, because these may use it.
func (h *Host) leaseClient(runsUsers bool) (cert, key string) {
	sharesOwn := runsUsers && SecurityOf(h.layout, h.config).Singletons != config.Strict
	if sharesOwn || pki.LacksLeases(h.layout.PKI()) {
		own := filepath.Join(h.layout.PKI(), "etcd/healthcheck-client")
		return own + ".crt", own + ".key"
	}
	both := filepath.Join(h.layout.PKI(), pki.LeasesFile)
	return both, both
}

// singleMasterTTL replaces the default TTL of Kubernetes' components on the only master. Nobody waits to take
// over there, so a short one would only kill them when the machine is slow. It is Kubernetes' own.
//
// A master that joins waits for the TTL in the holder's claim, as every release does.
const singleMasterTTL = 15 * time.Second

// isOnOnlyMaster reports whether s is one of Kubernetes' components on the only master.
func (h *Host) isOnOnlyMaster(s config.Singleton) bool {
	return len(h.config.Masters) == 1 && len(s.Command) == 0
}

func (h *Host) ttl(s config.Singleton) time.Duration {
	if h.isOnOnlyMaster(s) && s.TTL == config.DefaultTTL {
		return singleMasterTTL
	}
	return s.TTL
}

// quickTTL is how long the other masters wait for a Kubernetes component whose host is lost,
// while etcd answers quickly. It is the shortest that podmaster accepts with the default TTL.
const quickTTL = 1300 * time.Millisecond

// quickTerms returns podmaster's settings for short leases (design/decisions/0023). A Kubernetes
// component has them with the default TTL. It works only through requests, so it can be
// suspended when etcd does not respond in time. These are no flags, because an older podmaster
// would not start with an unknown flag. podmaster cannot suspend a pod.
func (h *Host) quickTerms(s config.Singleton) []string {
	if len(s.Command) > 0 || s.TTL != config.DefaultTTL || h.config.StaticPods() {
		return nil
	}
	return []string{"PODMASTER_QUICK_TTL=" + quickTTL.String(), "PODMASTER_SUSPEND=true"}
}

// healthURL is the singleton's health endpoint; empty if it is not known.
func (h *Host) healthURL(s config.Singleton) string {
	switch {
	case s.HealthURL != "":
		return s.HealthURL
	case len(s.Command) > 0:
		return ""
	case s.Name == config.KubeScheduler:
		return kube.SchedulerHealth(h.self).Alone
	case s.Name == config.KubeControllerManager:
		return kube.ControllerManagerHealth(h.self).Alone
	default:
		return ""
	}
}

// etcdServers lists all members, starting with the master's own.
func (h *Host) etcdServers() []string {
	urls := []string{h.self.EtcdClientURL()}
	for _, m := range h.config.OtherMasters(h.self.Name) {
		urls = append(urls, m.EtcdClientURL())
	}
	return urls
}

// FrontDoor is an additional balancer in front of all API servers, as workers run it. It needs
// none of the masters' secrets.
func FrontDoor(l layout.Layout, p Binaries, listen, metrics string) units.Unit {
	args := []string{p.Hactl, "lb", "run"}
	args = append(args, l.RootArgs()...)
	return units.Unit{
		Name: Balancer, Description: "load balancer",
		Exec:   append(args, "--from-masters", "--listen", listen, "--listen-metrics", metrics),
		Notify: true, WatchdogSec: 10 * time.Second, StopTimeout: 30 * time.Second,
		LogFile: l.LogFile(Balancer),
	}
}
