package agent

import (
	"context"
	"fmt"
	"slices"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"

	"github.com/hactl/hactl/internal/agent/etcdconn"
	"github.com/hactl/hactl/internal/agent/keys"
	"github.com/hactl/hactl/internal/agent/observe"
	"github.com/hactl/hactl/internal/agent/probe"
	"github.com/hactl/hactl/internal/agent/report"
	"github.com/hactl/hactl/internal/agent/spare"
	"github.com/hactl/hactl/internal/base/pressure"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/etcdcluster/etcdadmin"
	"github.com/hactl/hactl/internal/lb"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/internal/status/downtime"
	"github.com/hactl/hactl/internal/status/event"
	"github.com/hactl/hactl/internal/units/staticpod"
)

// shared is what every part may be given. It has no reference to the parts.
type shared struct {
	Config
	self         config.Master
	index        int  // of self among all masters
	isSpare      bool // this machine has no member, and waits for a lost master
	underSystemd bool

	ring         pki.Keyring
	key          []byte // its keys, for the records in etcd
	registry     *prometheus.Registry
	events       *event.Recorder
	host         *master.Host
	certificates *keys.Certificates
	etcd         *etcdconn.Conn
	probes       *probe.Probes
	balancer     *lb.Client
}

// newShared issues missing certificates, and creates the connections that need them.
func newShared(cfg Config) (*shared, error) {
	c, l := cfg.Cluster, cfg.Layout
	index := slices.IndexFunc(c.Masters, func(m config.Master) bool { return m.Name == cfg.Name })
	if index < 0 {
		return nil, fmt.Errorf("no master %q in the configuration", cfg.Name)
	}
	s := &shared{
		Config: cfg, self: c.Masters[index], index: index, isSpare: spare.StandsBy(c, l), registry: prometheus.NewRegistry(),
		events: event.NewRecorder(l.EventsFile(), cfg.Name, cfg.Logger), balancer: lb.NewClient(l.LBAdminSocket()),
	}
	_, s.underSystemd = cfg.Manager.(staticpod.Host)
	var err error
	if s.host, err = master.New(c, cfg.Name, l, master.Binaries{}); err != nil {
		return nil, err
	}
	s.certificates = keys.NewCertificates(s.host, s.events.Record, cfg.Logger, s.registry)
	s.certificates.Ensure()
	if s.etcd, err = etcdconn.Dial(c, index, l); err != nil {
		return nil, err
	}
	if s.probes, err = probe.New(c, s.self, l); err != nil {
		return nil, err
	}
	store, err := pki.New(pki.Config{Dir: l.PKI()})
	if err != nil {
		return nil, err
	}
	s.registry.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}), observe.NewAddons(s.etcd.Cluster))
	report.RegisterVIP(s.registry, c.FrontDoor, s.self)
	keys.RegisterCAExpiry(s.registry, store)
	s.ring, err = store.ReadKeyring()
	s.key = s.ring.Joined()
	return s, err
}

// admin returns a client for the members at the endpoints.
func (s *shared) admin(endpoints []string) *etcdadmin.Admin {
	return etcdadmin.New(etcdadmin.Config{Endpoints: endpoints, TLS: s.etcd.TLS, Logger: s.Logger})
}

// deferral lets optional work wait while the machine is overloaded or its API server is not ready.
func (s *shared) deferral(work string) pressure.Deferral {
	return pressure.Deferral{Work: work, Logger: s.Logger, Busy: func(ctx context.Context) error {
		if err := pressure.Busy(); err != nil {
			return err
		}
		return s.probes.APIServerReady(ctx)
	}}
}

func (s *shared) readMaintenance(ctx context.Context) (downtime.Roster, error) {
	return downtime.Read(ctx, s.etcd.Cluster)
}
