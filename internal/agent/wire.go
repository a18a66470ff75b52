package agent

import (
	"github.com/hactl/hactl/internal/addons"
	"github.com/hactl/hactl/internal/agent/keys"
	"github.com/hactl/hactl/internal/agent/kubetasks"
	"github.com/hactl/hactl/internal/agent/member"
	"github.com/hactl/hactl/internal/agent/peers"
	"github.com/hactl/hactl/internal/agent/repair"
	"github.com/hactl/hactl/internal/agent/spare"
	"github.com/hactl/hactl/internal/agent/supervise"
	"github.com/hactl/hactl/internal/agent/withdraw"
	"github.com/hactl/hactl/internal/backup/ledger"
	"github.com/hactl/hactl/internal/ops/restart"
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
	upkeep, err := member.NewUpkeep(env)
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
		ports:      &peers.Ports{Env: env},
		cache:      &kubetasks.CacheCheck{Env: env},
		failures:   newPartFailures(group, s.Record, s.registry),
	}
	if s.IsSpare {
		a.standby = spare.NewStandby(env, book, rendezvous.ConfigHash)
	}
	a.optionalParts, err = newOptionalParts(s)
	return a, err
}
