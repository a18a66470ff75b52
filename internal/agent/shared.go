package agent

import (
	"fmt"
	"slices"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"

	"github.com/hactl/hactl/internal/agent/etcdconn"
	"github.com/hactl/hactl/internal/agent/keys"
	"github.com/hactl/hactl/internal/agent/observe"
	"github.com/hactl/hactl/internal/agent/part"
	"github.com/hactl/hactl/internal/agent/probe"
	"github.com/hactl/hactl/internal/agent/spare"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/lb"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/internal/status/event"
	"github.com/hactl/hactl/internal/units/staticpod"
)

// shared is what exists before the parts are wired.
type shared struct {
	part.Env
	index        int // of Self among all masters
	ring         pki.Keyring
	registry     *prometheus.Registry
	events       *event.Recorder
	host         *master.Host
	certificates *keys.Certificates
}

// newShared issues missing certificates, and creates the connections that need them.
func newShared(cfg Config) (*shared, error) {
	c, l := cfg.Cluster, cfg.Layout
	index := slices.IndexFunc(c.Masters, func(m config.Master) bool { return m.Name == cfg.Name })
	if index < 0 {
		return nil, fmt.Errorf("no master %q in the configuration", cfg.Name)
	}
	s := &shared{index: index, registry: prometheus.NewRegistry(), events: event.NewRecorder(l.EventsFile(), cfg.Name, cfg.Logger)}
	s.Env = part.Env{
		Cluster: c, Self: c.Masters[index], Layout: l, IsSpare: spare.IsSpare(c, l), Manager: cfg.Manager, Balancer: lb.NewClient(l.LBAdminSocket()),
		Record: s.events.Record, Logger: cfg.Logger, Registerer: s.registry,
	}
	_, s.UnderSystemd = cfg.Manager.(staticpod.Host)
	var err error
	if s.host, err = master.New(c, cfg.Name, l, master.Binaries{}); err != nil {
		return nil, err
	}
	s.certificates = keys.NewCertificates(s.host, s.events.Record, cfg.Logger, s.registry)
	s.certificates.Ensure()
	if s.Etcd, err = etcdconn.Dial(c, index, l); err != nil {
		return nil, err
	}
	if s.Probes, err = probe.New(c, s.Self, l); err != nil {
		return nil, err
	}
	store, err := pki.New(pki.Config{Dir: l.PKI()})
	if err != nil {
		return nil, err
	}
	s.registry.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}), observe.NewAddons(s.Etcd.Cluster))
	registerVIP(s.registry, c.FrontDoor, s.Self)
	keys.RegisterCAExpiry(s.registry, store)
	s.ring, err = store.ReadKeyring()
	s.Key = s.ring.Joined()
	return s, err
}
