package agent

import (
	"context"
	"path/filepath"
	"slices"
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
	"github.com/hactl/hactl/internal/agent/nodefailover"
	"github.com/hactl/hactl/internal/agent/peers"
	"github.com/hactl/hactl/internal/agent/repair"
	"github.com/hactl/hactl/internal/agent/report"
	"github.com/hactl/hactl/internal/agent/spare"
	"github.com/hactl/hactl/internal/agent/storage"
	"github.com/hactl/hactl/internal/agent/supervise"
	"github.com/hactl/hactl/internal/agent/telemetry"
	"github.com/hactl/hactl/internal/agent/upgrades"
	"github.com/hactl/hactl/internal/agent/withdraw"
	"github.com/hactl/hactl/internal/api"
	"github.com/hactl/hactl/internal/backup/ledger"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/drill"
	"github.com/hactl/hactl/internal/etcdcluster/etcdadmin"
	"github.com/hactl/hactl/internal/etcdcluster/etcdconf"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/lease/etcdlock"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/mesh/rendezvous"
	"github.com/hactl/hactl/internal/ops/restart"
	"github.com/hactl/hactl/internal/ops/upgrade"
	"github.com/hactl/hactl/internal/pki/token"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/status/collect"
	"github.com/hactl/hactl/internal/status/downtime"
	"github.com/hactl/hactl/internal/units/staticpod"
	"github.com/hactl/hactl/internal/watchdog"
)

// wire creates the parts that others take an input from. A part can only get another part as an
// argument, and that is a local variable here, so a wrong order does not compile.
func wire(s *shared) (*Agent, error) {
	c, l, log, record := s.Cluster, s.Layout, s.Logger, s.events.Record
	gossip, err := peers.NewGossip(peers.GossipConfig{
		Cluster: c, Self: s.self, Key: s.ring.Active[0], Accepted: s.ring.Active[1:], Balancer: s.balancer, Logger: log, Registerer: s.registry,
	})
	if err != nil {
		return nil, err
	}
	rendezvous, err := s.newRendezvous()
	if err != nil {
		return nil, err
	}
	clocks := &peers.Clocks{Cluster: c, Self: s.self, Layout: l}
	missing := spare.NewMissing(spare.MissingConfig{
		Cluster: c, Self: s.self, Etcd: s.etcd, ConfigHash: rendezvous.ConfigHash, Registerer: s.registry,
		AgentAlive: func(name string) bool { return clocks.Answers(name) || gossip.Alive(name) },
	})
	rejoiner, err := s.newRejoiner()
	if err != nil {
		return nil, err
	}
	upkeep, err := s.newUpkeep(gossip)
	if err != nil {
		return nil, err
	}
	maintenance := s.newMaintenance(upkeep.Admin)
	safety := s.newSafety(maintenance)
	permits := s.newPermits(safety)
	watchdog, err := repair.NewWatchdog(repair.WatchdogConfig{
		Cluster: c, Self: s.self, Layout: l, Manager: s.Manager, Probes: s.probes, Quorum: s.etcd.Quorum,
		Clocks: clocks.Check, Certificates: s.certificates.Check, Permit: permits.Permit, Record: record, Logger: log, Registerer: s.registry,
	})
	if err != nil {
		return nil, err
	}
	book, err := ledger.New(s.etcd.Cluster, s.key, c.Name)
	if err != nil {
		return nil, err
	}
	addons, err := s.newAddons()
	if err != nil {
		return nil, err
	}
	failover, err := s.newFailover()
	if err != nil {
		return nil, err
	}
	troubles, group := &kubetasks.Troubles{}, &supervise.Group{Logger: log}
	nodes := &kubetasks.Nodes{Cluster: c, Layout: l, Member: s.etcd.Own(), Troubles: troubles, Record: record, Logger: log}
	return &Agent{
		shared: s, group: group, gossip: gossip, rendezvous: rendezvous, clocks: clocks, missing: missing, rejoiner: rejoiner,
		upkeep: upkeep, maintenance: maintenance, watchdog: watchdog, addons: addons, troubles: troubles, nodes: nodes, failover: failover,

		loss:       s.newPacketLoss(gossip),
		quarantine: s.newQuarantine(watchdog, rejoiner, permits),
		backups:    s.newBackups(book, missing),
		streamer:   s.newStreamer(book),
		standby:    s.newStandby(book, rejoiner, rendezvous),
		rotations:  s.newRotations(safety, nodes),
		upgrade:    s.newUpgrade(),
		storage:    s.newStorage(),
		drills:     s.newDrills(),
		ports:      &peers.Ports{Cluster: c, Self: s.self, Layout: l, APIServerTLS: s.probes.TLS, Logger: log},
		cache:      &kubetasks.CacheCheck{Cluster: c, Self: s.self, Layout: l, Manager: s.Manager, Member: s.etcd.Own(), Record: record, Logger: log},
		telemetry:  &telemetry.Telemetry{Cluster: c, Self: s.self, Layout: l, Journal: s.underSystemd, Addons: telemetry.AddonsIn(s.etcd.Own()), Logger: log},
		failures:   report.NewPartFailures(group, record, s.registry),
	}, nil
}

func (s *shared) newStorage() *storage.Controller {
	return &storage.Controller{
		Cluster: s.Cluster, Layout: s.Layout, Record: s.events.Record, Logger: s.Logger,
		Leads: func(ctx context.Context) bool { return etcdconn.Leads(ctx, s.etcd.Own()) },
	}
}

// newFailover returns nil if this machine takes no part in nodeFailover.
func (s *shared) newFailover() (*nodefailover.Controller, error) {
	if s.isSpare || s.Cluster.Failover() == config.FailoverOff {
		return nil, nil
	}
	return nodefailover.New(nodefailover.Config{
		Cluster: s.Cluster, Self: s.self, Layout: s.Layout, Record: s.events.Record, Logger: s.Logger,
		Leads: func(ctx context.Context) bool { return etcdconn.Leads(ctx, s.etcd.Own()) },
		Voters: func() []config.Master {
			others := s.etcd.Cluster.Endpoints()
			return slices.DeleteFunc(slices.Clone(s.Cluster.Masters), func(m config.Master) bool {
				return m.Name != s.Name && !slices.Contains(others, m.EtcdClientURL())
			})
		},
	}, s.registry)
}

func (s *shared) newRendezvous() (*peers.Rendezvous, error) {
	machine, err := rendezvous.MachineID(s.Layout)
	if err != nil {
		return nil, err
	}
	tokens, err := token.New(s.etcd.Cluster, s.key, s.Cluster.Name)
	return &peers.Rendezvous{
		Layout: s.Layout, Cluster: s.Cluster, Self: s.self, Machine: machine, Tokens: tokens, Now: time.Now,
		Record: s.events.Record, Logger: s.Logger, Registerer: s.registry,
	}, err
}

func (s *shared) newRejoiner() (*member.Rejoiner, error) {
	c, l := s.Cluster, s.Layout
	others := func(which func(config.Master) bool) *etcdadmin.Admin {
		var endpoints []string
		for _, m := range c.Masters {
			if m.Name != s.Name && which(m) {
				endpoints = append(endpoints, m.EtcdClientURL())
			}
		}
		return s.admin(endpoints)
	}
	own, err := etcdconf.FromConfig(c, l, s.Name)
	return &member.Rejoiner{
		Cluster: c, Etcd: own, Self: s.etcd.Own(), Master: s.self,
		Admin: others(func(config.Master) bool { return true }), AdminOf: others,
		Generations: func(ctx context.Context) []etcddata.ReportedGeneration { return api.Generations(ctx, c, l, s.Name) },
		Manager:     s.Manager, Record: s.events.Record, Logger: s.Logger,
	}, err
}

func (s *shared) newUpkeep(gossip *peers.Gossip) (*member.Upkeep, error) {
	c, l := s.Cluster, s.Layout
	share, err := c.Etcd.DefragShare()
	return &member.Upkeep{
		Admin:  etcdadmin.New(etcdadmin.Config{Endpoints: c.EtcdClientURLs(), TLS: s.etcd.TLS, Logger: s.Logger, Kubernetes: etcdconf.KubernetesKeysOf(c)}),
		Client: s.etcd.Cluster, Self: s.self.EtcdClientURL(), Share: share, Data: l.EtcdData(),
		GrowthFile: filepath.Join(l.State(), layout.EtcdGrowthName), Gauges: s.probes.MemberGauges, OtherDisks: gossip.Disks,
		Calm: s.deferral("defragmentation"), Record: s.events.Record, Logger: s.Logger,
	}, err
}

func (s *shared) newPacketLoss(gossip *peers.Gossip) *member.PacketLoss {
	return &member.PacketLoss{Balancer: s.balancer.StatusAfter, Own: s.etcd.Own(), Record: s.events.Record, Others: func() map[string]*clientv3.Client {
		members := map[string]*clientv3.Client{}
		for i, m := range s.Cluster.Masters {
			if i != s.index && !gossip.Lossy(m.Name) {
				members[m.Name] = s.etcd.Member(i)
			}
		}
		return members
	}}
}

func (s *shared) newMaintenance(admin *etcdadmin.Admin) *withdraw.Keeper {
	return &withdraw.Keeper{
		Self: s.Name, Changes: &etcdconn.Changes{Client: s.etcd.Cluster, Prefix: layout.KeyMaintenance}, Read: s.readMaintenance,
		Peek: func(ctx context.Context) (downtime.Roster, error) {
			return downtime.Read(ctx, s.etcd.Own(), clientv3.WithSerializable())
		},
		Report: func(ctx context.Context) (*status.Report, error) { return api.ClusterReport(ctx, s.Cluster, s.Layout) },
		MoveLeader: func(ctx context.Context) error {
			_, err := admin.MoveLeader(ctx, "")
			return err
		},
		Outside: func() bool { return collect.ReadOutside(s.Layout).Why != "" },
		Manager: s.Manager, Record: s.events.Record, Marker: s.Layout.WithdrawnFile(),
	}
}

// newSafety returns what decides whether the cluster can do without a unit.
func (s *shared) newSafety(maintenance *withdraw.Keeper) *restart.Probes {
	c := s.Cluster
	return &restart.Probes{
		Maintenance: maintenance.Master, Names: c.MasterNames(), Endpoints: c.EtcdClientURLs(), Own: s.index, TLS: s.etcd.TLS, Quorum: s.etcd.Quorum,
		OtherAPIServer: func(ctx context.Context) error { return s.probes.Others(ctx, s.probes.Ready) },
		Lone:           func() bool { return s.etcd.Present(len(c.Masters)) == 1 },
	}
}

func (s *shared) newPermits(safety *restart.Probes) *restart.Permits {
	c := s.Cluster
	return restart.NewPermits(restart.PermitsConfig{
		Client: s.etcd.Cluster, Self: s.Name, Turns: watchdog.Turns{Index: s.index, Masters: len(c.Masters)}, Probes: safety,
		Window: c.Watchdog.Window, Budget: c.Watchdog.ClusterBudget, File: filepath.Join(s.Layout.State(), layout.RestartsAloneName),
	})
}

func (s *shared) newQuarantine(watchdog *repair.Watchdog, rejoiner *member.Rejoiner, permits *restart.Permits) *repair.Quarantine {
	c, l := s.Cluster, s.Layout
	q := &repair.Quarantine{
		Client: s.etcd.Cluster, Marks: &etcdconn.Changes{Client: s.etcd.Cluster, Prefix: layout.KeyQuarantined},
		Self: s.Name, Masters: func() int { return s.etcd.Present(c.Seats()) }, File: l.QuarantineFile(), StateDir: l.State(),
		Units: watchdog.Units, Manager: s.Manager, Balancer: s.balancer, Record: s.events.Record,
		Outsider: &repair.Outsider{
			Layout: l, Units: master.UnitNames(c), Client: s.etcd.Cluster, Manager: s.Manager, Follows: rejoiner.Follows, Record: s.events.Record,
		},
	}
	for _, singleton := range c.Singletons {
		q.Singletons = append(q.Singletons, singleton.Name)
	}
	if c.Watchdog.Reboot == config.RebootAllowed {
		q.Reboot = repair.Reboot{Client: s.etcd.Cluster, Self: s.Name, Manager: s.Manager, Permit: permits.Reboot}.Do
	}
	return q
}

func (s *shared) newBackups(book *ledger.Ledger, missing *spare.Missing) *backups.Scheduler {
	c, l := s.Cluster, s.Layout
	return &backups.Scheduler{
		Ledger: book, Layout: l, Plan: c.Etcd.Backup, Name: s.Name, Self: s.etcd.Own(), Hactl: backups.Command(c, l, s.underSystemd),
		IsSpare: s.isSpare, Copy: len(c.Masters) > 1, Urgent: c.Etcd.ReplaceAfter > 0, Lost: missing.ToReplace,
		Calm: s.deferral("test restore"), Record: s.events.Record, Logger: s.Logger, Metrics: s.registry,
	}
}

func (s *shared) newStreamer(book *ledger.Ledger) *backups.Streamer {
	c, l := s.Cluster, s.Layout
	streamer := &backups.Streamer{Ledger: book, Layout: l, Plan: c.Etcd.Backup, Name: s.Name, Hactl: backups.StreamCommand(c, l, s.underSystemd), Logger: s.Logger}
	s.registry.MustRegister(streamer)
	return streamer
}

// newStandby returns nil unless this machine is a spare.
func (s *shared) newStandby(book *ledger.Ledger, rejoiner *member.Rejoiner, rendezvous *peers.Rendezvous) *spare.Standby {
	if !s.isSpare {
		return nil
	}
	standby := &spare.Standby{
		Cluster: s.Cluster, Layout: s.Layout, Self: s.self, Backups: book.State, Members: rejoiner.Admin.Members, Maintenance: s.readMaintenance,
		Busy:       func(ctx context.Context) (bool, error) { return restart.Taken(ctx, s.etcd.Cluster) },
		Missing:    func(ctx context.Context) api.Witnesses { return api.AskWitnesses(ctx, s.Cluster, s.Layout, s.Logger) },
		ConfigHash: rendezvous.ConfigHash, Hactl: spare.Command(s.underSystemd), Record: s.events.Record, Logger: s.Logger,
	}
	standby.Register(s.registry)
	return standby
}

func (s *shared) newUpgrade() *upgrades.Follower {
	store := upgrade.Store{Client: s.etcd.Own()}
	if s.isSpare {
		store.Client = s.etcd.Cluster // a spare has no member, but is upgraded, too
	}
	return &upgrades.Follower{
		Name: s.Name, Kubernetes: s.Cluster.Kubernetes, Read: store.Peek, Changes: &etcdconn.Changes{Client: store.Client, Prefix: upgrade.Key},
		Start: func(ctx context.Context) error { return upgrades.Start(ctx, s.underSystemd, s.Layout, s.Name) }, Logger: s.Logger,
	}
}

func (s *shared) newRotations(safety *restart.Probes, nodes *kubetasks.Nodes) *keys.Rotations {
	return &keys.Rotations{
		Cluster: s.Cluster, Self: s.self, Layout: s.Layout, Manager: s.Manager, IsSpare: s.isSpare, Etcd: s.etcd.Cluster, Key: s.key,
		Certificates: s.certificates, Probes: s.probes, Safety: safety, Publish: nodes.Publish, Record: s.events.Record, Logger: s.Logger,
	}
}

func (s *shared) newAddons() (*agentaddons.Parts, error) {
	c, l := s.Cluster, s.Layout
	store, err := addons.NewStore(s.etcd.Cluster, s.key)
	return &agentaddons.Parts{
		Settings:   settings.Config{Client: s.etcd.Cluster, Store: store, Master: s.Name, Cluster: c},
		Lock:       etcdlock.Config{Endpoints: c.EtcdClientURLs(), TLS: s.etcd.TLS, Pin: new(etcddata.Pin(l.State()))},
		Kubeconfig: l.Kubeconfig("super-admin"), Record: s.events.Record, Logger: s.Logger,
	}, err
}

// newDrills returns what causes failures on this master on purpose, and repairs them.
func (s *shared) newDrills() *drill.Target {
	h := drill.Host{
		File: filepath.Join(s.Layout.State(), layout.DrillName), Units: s.Manager, Own: master.Agent,
		Balancer: s.balancer,
		Machine:  drill.Shared{Units: s.Manager, Own: master.Agent},
		Record:   s.events.Record, Logger: s.Logger,
	}
	if m, own := s.Manager.(staticpod.Host); own {
		machine := &drill.Machine{Systemd: m.Manager, Dir: s.Layout.State()}
		for _, p := range s.Cluster.Ports(s.self) {
			if p.Address == s.self.Address && p.Port != s.Cluster.Agent.Port {
				machine.Ports = append(machine.Ports, p.Port)
			}
		}
		h.Machine = machine
	}
	return drill.NewTarget(h)
}
