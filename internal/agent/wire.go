package agent

import (
	"path/filepath"

	"github.com/hactl/hactl/internal/addons"
	"github.com/hactl/hactl/internal/agent/keys"
	"github.com/hactl/hactl/internal/agent/kubetasks"
	"github.com/hactl/hactl/internal/agent/member"
	"github.com/hactl/hactl/internal/agent/nodefailover"
	"github.com/hactl/hactl/internal/agent/part"
	"github.com/hactl/hactl/internal/agent/peers"
	"github.com/hactl/hactl/internal/agent/repair"
	"github.com/hactl/hactl/internal/agent/spare"
	"github.com/hactl/hactl/internal/agent/storage"
	"github.com/hactl/hactl/internal/agent/supervise"
	"github.com/hactl/hactl/internal/agent/withdraw"
	"github.com/hactl/hactl/internal/backup/ledger"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/drill"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/ops/restart"
	"github.com/hactl/hactl/internal/units/staticpod"
)

// wire creates the parts that others take an input from. A part can only get another part as an
// argument, and that is a local variable here, so a wrong order does not compile.
func wire(s *shared) (*Agent, error) {
	env, c := s.Env, s.Cluster
	gossip, err := peers.NewGossip(env, s.ring)
	if err != nil {
		return nil, err
	}
	rendezvous, err := peers.NewRendezvous(env)
	if err != nil {
		return nil, err
	}
	rejoiner, err := member.NewRejoiner(env)
	if err != nil {
		return nil, err
	}
	upkeep, err := member.NewUpkeep(env, gossip.Disks)
	if err != nil {
		return nil, err
	}
	clocks, maintenance := &peers.Clocks{Env: env}, withdraw.New(env, upkeep.Admin)
	safety := &restart.Probes{
		Names: c.MasterNames(), Endpoints: c.EtcdClientURLs(), Own: s.index, TLS: s.Etcd.TLS,
		Quorum: s.Etcd.Quorum, Lone: s.Etcd.HasOneVoter, OtherAPIServer: s.Probes.OtherAPIServerReady, Maintenance: maintenance.Master,
	}
	watchdog, err := repair.NewWatchdog(repair.WatchdogConfig{Env: env, Clocks: clocks.Check, Certificates: s.certificates.Check, Safety: safety})
	if err != nil {
		return nil, err
	}
	book, err := ledger.New(s.Etcd.Cluster, s.Key, c.Name)
	if err != nil {
		return nil, err
	}
	addonStore, err := addons.NewStore(s.Etcd.Cluster, s.Key)
	if err != nil {
		return nil, err
	}
	troubles, group := &kubetasks.Troubles{}, &supervise.Group{Logger: s.Logger}
	nodes := &kubetasks.Nodes{Env: env, Troubles: troubles}
	// Either of two independent signs says that another master's agent is alive.
	agentAlive := func(name string) bool { return clocks.Answers(name) || gossip.Alive(name) }
	a := &Agent{
		shared: s, group: group, gossip: gossip, rendezvous: rendezvous, clocks: clocks, rejoiner: rejoiner, upkeep: upkeep,
		maintenance: maintenance, watchdog: watchdog, ledger: book, troubles: troubles, nodes: nodes,

		missing:    spare.NewMissing(env, rendezvous.ConfigHash, agentAlive),
		quarantine: repair.NewQuarantine(env, watchdog, rejoiner.Follows),
		rotations:  &keys.Rotations{Env: env, Certificates: s.certificates, Safety: safety, Publish: nodes.Publish},
		addons:     &addonParts{Env: env, store: addonStore},
		drills:     newDrills(env),
		ports:      &peers.Ports{Env: env},
		storage:    &storage.Controller{Env: env},
		cache:      &kubetasks.CacheCheck{Env: env},
		failures:   newPartFailures(group, s.Record, s.registry),
	}
	switch {
	case s.IsSpare:
		a.standby = spare.NewStandby(env, book, rendezvous.ConfigHash)
	case c.Failover() != config.FailoverOff:
		a.failover, err = nodefailover.New(env)
	}
	return a, err
}

// newDrills returns what causes failures on this master on purpose, and repairs them.
func newDrills(env part.Env) *drill.Target {
	h := drill.Host{
		File: filepath.Join(env.Layout.State(), layout.DrillName), Units: env.Manager, Own: master.Agent,
		Balancer: env.Balancer,
		Machine:  drill.Shared{Units: env.Manager, Own: master.Agent},
		Record:   env.Record, Logger: env.Logger,
	}
	if m, own := env.Manager.(staticpod.Host); own {
		machine := &drill.Machine{Systemd: m.Manager, Dir: env.Layout.State()}
		for _, p := range env.Cluster.Ports(env.Self) {
			if p.Address == env.Self.Address && p.Port != env.Cluster.Agent.Port {
				machine.Ports = append(machine.Ports, p.Port)
			}
		}
		h.Machine = machine
	}
	return drill.NewTarget(h)
}
