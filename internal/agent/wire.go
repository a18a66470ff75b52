package agent

import (
	"context"
	"path/filepath"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/hactl/hactl/internal/addons"
	"github.com/hactl/hactl/internal/addons/settings"
	agentaddons "github.com/hactl/hactl/internal/agent/addons"
	"github.com/hactl/hactl/internal/agent/backups"
	"github.com/hactl/hactl/internal/agent/etcdconn"
	"github.com/hactl/hactl/internal/agent/keys"
	"github.com/hactl/hactl/internal/agent/kubetasks"
	"github.com/hactl/hactl/internal/agent/member"
	"github.com/hactl/hactl/internal/agent/observe"
	"github.com/hactl/hactl/internal/agent/peers"
	"github.com/hactl/hactl/internal/agent/probe"
	"github.com/hactl/hactl/internal/agent/repair"
	"github.com/hactl/hactl/internal/agent/report"
	"github.com/hactl/hactl/internal/agent/spare"
	"github.com/hactl/hactl/internal/agent/telemetry"
	"github.com/hactl/hactl/internal/agent/upgrades"
	"github.com/hactl/hactl/internal/api"
	"github.com/hactl/hactl/internal/backup/ledger"
	"github.com/hactl/hactl/internal/base/pressure"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/drill"
	"github.com/hactl/hactl/internal/etcdcluster/etcdadmin"
	"github.com/hactl/hactl/internal/etcdcluster/etcdconf"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/etcdcluster/upkeep"
	"github.com/hactl/hactl/internal/lease/etcdlock"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/mesh/rendezvous"
	"github.com/hactl/hactl/internal/ops/restart"
	"github.com/hactl/hactl/internal/ops/upgrade"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/internal/pki/token"
	"github.com/hactl/hactl/internal/units/staticpod"
	"github.com/hactl/hactl/internal/watchdog"
)

// wireShared issues missing certificates, and creates the connections that need them.
func (a *Agent) wireShared() error {
	c, l := a.cfg.Cluster, a.cfg.Layout
	host, err := master.New(c, a.self.Name, l, master.Binaries{})
	if err != nil {
		return err
	}
	a.parts.bindings = kubetasks.Bindings{Bind: host.Bind, Troubles: &a.parts.troubles, Logger: a.cfg.Logger}
	a.parts.certificates = keys.NewCertificates(host, a.events.Record, a.cfg.Logger, a.registry)
	a.parts.certificates.Ensure()
	report.RegisterVIP(a.registry, c.FrontDoor, a.self)
	if a.etcd, err = etcdconn.Dial(c, a.index, l); err != nil {
		return err
	}
	if a.probes, err = probe.New(c, a.self, l); err != nil {
		return err
	}
	a.parts.maintenance = a.newKeeper()
	a.safety = &restart.Probes{
		Maintenance: a.parts.maintenance.Master,
		Endpoints:   c.EtcdClientURLs(), Own: a.index, TLS: a.etcd.TLS, Quorum: a.etcd.Quorum,
		OtherAPIServer: func(ctx context.Context) error { return a.probes.Others(ctx, a.probes.Ready) },
		Lone:           func() bool { return a.etcd.Present(len(c.Masters)) == 1 },
	}
	for _, m := range c.Masters {
		a.safety.Names = append(a.safety.Names, m.Name)
	}
	store, err := pki.New(pki.Config{Dir: l.PKI()})
	if err != nil {
		return err
	}
	keys.RegisterCAExpiry(a.registry, store)
	a.key, err = store.ReadGossipKey()
	return err
}

func (a *Agent) wireMember() error {
	c, l, p, log := a.cfg.Cluster, a.cfg.Layout, &a.parts, a.cfg.Logger
	own, err := etcdconf.FromConfig(c, l, a.self.Name)
	if err != nil {
		return err
	}
	share, err := c.Etcd.DefragShare()
	if err != nil {
		return err
	}
	admin := func(endpoints []string) *etcdadmin.Admin {
		return etcdadmin.New(etcdadmin.Config{Endpoints: endpoints, TLS: a.etcd.TLS, Logger: log})
	}
	others := func(which func(config.Master) bool) *etcdadmin.Admin {
		var endpoints []string
		for _, m := range c.Masters {
			if m.Name != a.self.Name && which(m) {
				endpoints = append(endpoints, m.EtcdClientURL())
			}
		}
		return admin(endpoints)
	}
	p.learners = &member.Learners{Self: a.etcd.Own(), Exist: a.etcd.HasLearner, Admin: admin(c.EtcdClientURLs()), TLS: a.etcd.TLS, Logger: log}
	p.rejoiner = &member.Rejoiner{
		Cluster: c, Etcd: own, Self: a.etcd.Own(), Master: a.self,
		Admin: others(func(config.Master) bool { return true }), AdminOf: others,
		Generations: func(ctx context.Context) []etcddata.ReportedGeneration {
			return api.Generations(ctx, c, l, a.self.Name)
		},
		Manager: a.cfg.Manager, Record: a.events.Record, Logger: log,
	}
	p.upkeep = &member.Upkeep{
		Admin: etcdadmin.New(etcdadmin.Config{
			Endpoints: c.EtcdClientURLs(), TLS: a.etcd.TLS, Logger: log, Kubernetes: etcdconf.KubernetesKeysOf(c),
		}),
		Client: a.etcd.Cluster, Self: a.self.EtcdClientURL(), Share: share, Data: l.EtcdData(),
		GrowthFile: filepath.Join(l.State(), layout.EtcdGrowthName), Gauges: a.probes.MemberGauges,
		OtherDisks: func() []upkeep.Disk { return p.gossip.Disks() }, // gossip is created later, since it announces this disk
		Calm:       a.deferral("defragmentation"), Record: a.events.Record, Logger: log,
	}
	p.loss = &member.PacketLoss{Balancer: a.balancer.StatusAfter, Own: a.etcd.Own(), Others: a.soundMembers, Record: a.events.Record}
	return nil
}

// deferral lets optional work wait while the machine is overloaded or its API server is not ready.
func (a *Agent) deferral(work string) pressure.Deferral {
	return pressure.Deferral{Work: work, Logger: a.cfg.Logger, Busy: func(ctx context.Context) error {
		if err := pressure.CPU(ctx); err != nil {
			return err
		}
		return a.probes.APIServerReady(ctx)
	}}
}

// soundMembers returns the members of the other masters that do not say that they lose packets.
func (a *Agent) soundMembers() map[string]*clientv3.Client {
	members := map[string]*clientv3.Client{}
	for i, m := range a.cfg.Cluster.Masters {
		if i != a.index && !a.parts.gossip.Lossy(m.Name) {
			members[m.Name] = a.etcd.Member(i)
		}
	}
	return members
}

func (a *Agent) wirePeers() error {
	c, l, p, log := a.cfg.Cluster, a.cfg.Layout, &a.parts, a.cfg.Logger
	machine, err := rendezvous.MachineID(l)
	if err != nil {
		return err
	}
	orders, err := token.New(a.etcd.Cluster, a.key, c.Name)
	if err != nil {
		return err
	}
	p.rendezvous = &peers.Rendezvous{
		Layout: l, Cluster: c, Self: a.self, Machine: machine, Orders: orders, Now: time.Now,
		Record: a.events.Record, Logger: log, Registerer: a.registry,
	}
	p.clocks = &peers.Clocks{Cluster: c, Self: a.self, Layout: l}
	p.ports = &peers.Ports{Cluster: c, Self: a.self, Layout: l, APIServerTLS: a.probes.TLS, Logger: log}
	p.missing = spare.NewMissing(spare.MissingConfig{
		Cluster: c, Self: a.self, Etcd: a.etcd, ConfigHash: p.rendezvous.ConfigHash, Registerer: a.registry,
		AgentAlive: func(name string) bool { return p.clocks.Answers(name) || p.gossip.Alive(name) },
	})
	p.gossip, err = peers.NewGossip(peers.GossipConfig{
		Cluster: c, Self: a.self, Key: a.key, Balancer: a.balancer, APIServerReady: a.probes.APIServerReady, SyncTime: p.upkeep.SyncTime,
		Lossy: p.loss.Lossy, Logger: log, Registerer: a.registry,
	})
	return err
}

func (a *Agent) wireRepair() (err error) {
	c, l, p := a.cfg.Cluster, a.cfg.Layout, &a.parts
	permits := restart.NewPermits(restart.PermitsConfig{
		Client: a.etcd.Cluster, Self: a.self.Name, Turns: watchdog.Turns{Index: a.index, Masters: len(c.Masters)},
		Window: c.Watchdog.Window, Budget: c.Watchdog.ClusterBudget, File: filepath.Join(l.State(), layout.RestartsAloneName), Probes: a.safety,
	})
	p.watchdog, err = repair.NewWatchdog(repair.WatchdogConfig{
		Cluster: c, Self: a.self, Layout: l, Manager: a.cfg.Manager, Probes: a.probes,
		Quorum: a.etcd.Quorum, Clocks: p.clocks.Check, Certificates: p.certificates.Check, Permit: permits.Permit,
		Record: a.events.Record, Logger: a.cfg.Logger, Registerer: a.registry,
	})
	if err != nil {
		return err
	}
	p.quarantine = &repair.Quarantine{
		Client: a.etcd.Cluster, Marks: &etcdconn.Changes{Client: a.etcd.Cluster, Prefix: layout.KeyQuarantined},
		Self: a.self.Name, Masters: func() int { return a.etcd.Present(c.Seats()) },
		File: l.QuarantineFile(), StateDir: l.State(),
		Units: p.watchdog.Units, Manager: a.cfg.Manager, Balancer: a.balancer, RebootAfter: a.cfg.RebootAfter, Record: a.events.Record,
		Outsider: &repair.Outsider{
			Layout: l, Units: master.UnitNames(c), Client: a.etcd.Cluster, Manager: a.cfg.Manager, Follows: p.rejoiner.Follows, Record: a.events.Record,
		},
	}
	for _, s := range c.Singletons {
		p.quarantine.Singletons = append(p.quarantine.Singletons, s.Name)
	}
	if c.Watchdog.Reboot == config.RebootAllowed {
		p.quarantine.Reboot = repair.Reboot{Client: a.etcd.Cluster, Self: a.self.Name, Manager: a.cfg.Manager, Permit: permits.Reboot}.Do
	}
	return nil
}

// wireJobs creates the parts that run commands, and the target of drills.
func (a *Agent) wireJobs() error {
	c, l, p, log := a.cfg.Cluster, a.cfg.Layout, &a.parts, a.cfg.Logger
	_, underSystemd := a.cfg.Manager.(staticpod.Host)
	book, err := ledger.New(a.etcd.Cluster, a.key, c.Name)
	if err != nil {
		return err
	}
	p.backups = &backups.Scheduler{
		Ledger: book, Layout: l, Plan: c.Etcd.Backup, Name: a.self.Name, Self: a.etcd.Own(), Hactl: backups.Command(c, l, underSystemd),
		IsSpare: a.isSpare, Copy: len(c.Masters) > 1, Urgent: c.Etcd.ReplaceAfter > 0, Lost: p.missing.ToReplace,
		Calm: a.deferral("test restore"), Record: a.events.Record, Logger: log, Metrics: a.registry,
	}
	store := upgrade.Store{Client: a.etcd.Own()}
	if a.isSpare {
		store.Client = a.etcd.Cluster // a spare has no member, but is upgraded, too
		p.standby = &spare.Standby{
			Cluster: c, Layout: l, Self: a.self, Backups: book.State, Members: p.rejoiner.Admin.Members, Maintenance: a.readMaintenance,
			Busy:       func(ctx context.Context) (bool, error) { return restart.Taken(ctx, a.etcd.Cluster) },
			Missing:    func(ctx context.Context) api.Witnesses { return api.AskWitnesses(ctx, c, l, log) },
			ConfigHash: p.rendezvous.ConfigHash, Hactl: spare.Command(underSystemd), Record: a.events.Record, Logger: log,
		}
		p.standby.Register(a.registry)
	}
	p.upgrade = &upgrades.Follower{
		Name: a.self.Name, Kubernetes: c.Kubernetes, Read: store.Peek, Changes: &etcdconn.Changes{Client: store.Client, Prefix: upgrade.Key},
		Start: func(ctx context.Context) error { return upgrades.Start(ctx, underSystemd, l, a.self.Name) }, Logger: log,
	}
	p.drills = a.newDrills()
	return nil
}

func (a *Agent) wireKubernetes() error {
	c, l, p, log := a.cfg.Cluster, a.cfg.Layout, &a.parts, a.cfg.Logger
	p.nodes = kubetasks.Nodes{Cluster: c, Layout: l, Member: a.etcd.Own(), Troubles: &p.troubles, Record: a.events.Record, Logger: log}
	a.registry.MustRegister(observe.NewAddons(a.etcd.Cluster))
	p.cache = &kubetasks.CacheCheck{Cluster: c, Self: a.self, Layout: l, Manager: a.cfg.Manager, Member: a.etcd.Own(), Record: a.events.Record, Logger: log}
	_, underSystemd := a.cfg.Manager.(staticpod.Host)
	p.telemetry = &telemetry.Telemetry{Cluster: c, Self: a.self, Layout: l, Journal: underSystemd, Addons: telemetry.AddonsIn(a.etcd.Own()), Logger: log}
	p.rotations = &keys.Rotations{
		Cluster: c, Self: a.self, Layout: l, Manager: a.cfg.Manager, IsSpare: a.isSpare, Etcd: a.etcd.Cluster, Key: a.key,
		Certificates: p.certificates, Probes: a.probes, Safety: a.safety, Publish: p.nodes.Publish, Record: a.events.Record, Logger: log,
	}
	return nil
}

func (a *Agent) wireAddons() error {
	c, l := a.cfg.Cluster, a.cfg.Layout
	store, err := addons.NewStore(a.etcd.Cluster, a.key)
	pin := etcddata.Pin(l.State())
	a.parts.addons = &agentaddons.Parts{
		Settings:   settings.Config{Client: a.etcd.Cluster, Store: store, Master: a.self.Name, Cluster: c},
		Lock:       etcdlock.Config{Endpoints: c.EtcdClientURLs(), TLS: a.etcd.TLS, Pin: &pin},
		Kubeconfig: l.Kubeconfig("super-admin"), Record: a.events.Record, Logger: a.cfg.Logger,
	}
	return err
}

// newDrills returns what causes failures on this master on purpose, and repairs them.
func (a *Agent) newDrills() *drill.Target {
	h := drill.Host{
		File: filepath.Join(a.cfg.Layout.State(), layout.DrillName), Units: a.cfg.Manager, Own: master.Agent,
		Balancer: a.balancer,
		Machine:  drill.Shared{Units: a.cfg.Manager, Own: master.Agent},
		Record:   a.events.Record, Logger: a.cfg.Logger,
	}
	if m, own := a.cfg.Manager.(staticpod.Host); own {
		machine := &drill.Machine{Systemd: m.Manager, Dir: a.cfg.Layout.State()}
		for _, p := range a.cfg.Cluster.Ports(a.self) {
			if p.Address == a.self.Address && p.Port != a.cfg.Cluster.Agent.Port {
				machine.Ports = append(machine.Ports, p.Port)
			}
		}
		h.Machine = machine
	}
	return drill.NewTarget(h)
}
