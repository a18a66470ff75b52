package agent

import (
	"context"

	"github.com/hactl/hactl/internal/agent/endpoints"
	"github.com/hactl/hactl/internal/agent/kubetasks"
	"github.com/hactl/hactl/internal/agent/member"
	"github.com/hactl/hactl/internal/agent/observe"
	"github.com/hactl/hactl/internal/agent/peers"
	"github.com/hactl/hactl/internal/agent/supervise"
	"github.com/hactl/hactl/internal/config"
)

// list returns the parts to run. They are stopped in reverse order, so that none is used after it
// has stopped: the watchdog stops before gossip, and the events are written last.
func (a *Agent) list() []supervise.Part {
	c, l, log, record := a.Cluster, a.Layout, a.Logger, a.events.Record
	var all []supervise.Part
	add := func(name string, run func(context.Context) error) {
		all = append(all, supervise.Part{Name: name, Run: run})
	}

	if m, ok := a.Manager.(interface{ Run(context.Context) error }); ok {
		add("systemd-signals", m.Run)
	}
	add("write-events", a.events.Run)
	add("renew-certificates", a.certificates.Run)
	add("record-units", (&observe.Units{Manager: a.Manager, Record: record}).Run)
	add("compare-clocks", a.clocks.Run)
	add("check-ports", a.ports.Run)
	all = append(all, supervise.Part{Name: "gossip", Run: a.gossip.Run, Essential: true})
	add("rendezvous", a.rendezvous.Run)
	add("backups", a.backups.Run)
	add("watch-configuration", (&configWatch{Cluster: c, Self: a.self, Layout: l, Manager: a.Manager, Logger: log}).Run)
	all = append(all, a.rotations.Parts()...)
	add("watch-upgrade", a.upgrade.Changes.Run)
	add("start-upgrade", a.upgrade.Run)
	add("end-drills", a.drills.Run)
	add("watchdog", a.watchdog.Run)
	if a.isSpare {
		add("standby", a.standby.Run)
		return all
	}

	add("follow-voters", a.etcd.FollowVoters)
	add("etcd-stand-in", (&member.StandIn{Cluster: c, Self: a.self, Layout: l, Logger: log}).Run)
	add("announce-readiness", peers.Announcer{Gossip: a.gossip, APIServerReady: a.probes.APIServerReady, SyncTime: a.upkeep.SyncTime, Lossy: a.loss.Lossy}.Run)
	add("warn-balancer", a.gossip.WarnBalancer)
	add("record-backends", (&observe.Backends{Balancer: a.balancer, EventsFile: l.EventsFile(), Record: record}).Run)
	add("promote-learners", (&member.Learners{Self: a.etcd.Own(), Exist: a.etcd.HasLearner, Admin: a.admin(c.EtcdClientURLs()), TLS: a.etcd.TLS, Logger: log}).Run)
	add("rebuild-member", a.rejoiner.Run)
	add("reset-apiserver-cache", (&kubetasks.CacheReset{Layout: l, Manager: a.Manager, Renew: a.certificates.Ensure, Record: record, Logger: log}).Run)
	add("check-apiserver-cache", a.cache.Run)
	add("etcd-upkeep", a.upkeep.Run)
	add("avoid-packet-loss", a.loss.Run)
	add("record-trends", (&observe.Trends{File: l.TrendsFile(), Member: a.probes.MemberGauges, Balancer: a.balancer.Status, Logger: log}).Run)
	add("role-bindings", (&kubetasks.Bindings{Bind: a.host.Bind, Troubles: a.troubles, Logger: log}).Run)
	add("render-addons", a.addons.Render)
	add("apply-addons", a.addons.Apply)
	add("check-apiserver-start", (&kubetasks.StartCheck{
		Layout: l, APIServer: c.APIServerAddress(a.self), Ready: a.probes.APIServerReady, Troubles: a.troubles, Logger: log,
	}).Run)
	services := &kubetasks.ServiceCheck{Cluster: c, Self: a.self, Layout: l, Troubles: a.troubles, Logger: log}
	services.Register(a.registry)
	add("check-services", services.Run)
	add("watch-quarantined", a.quarantine.Marks.Run)
	add("quarantine", a.quarantine.Run)
	add("watch-maintenance", a.maintenance.Changes.Run)
	add("maintenance", a.maintenance.Run)
	add("approve-kubelet-certificates", kubetasks.Approver{Cluster: c, Layout: l, Troubles: a.troubles, Record: record, Logger: log}.Run)
	add("nodes", a.nodes.Run)
	a.storage.Register(a.registry)
	add("volumes", a.storage.Run)
	add("security", kubetasks.Security{Cluster: c, Layout: l, Member: a.etcd.Own(), Troubles: a.troubles, Logger: log}.Run)
	if c.Tunnels() {
		add("tunnel-nodes", kubetasks.TunnelNodes{Layout: l, Logger: log}.Run)
	}
	if a.failover != nil {
		add("node-failover", a.failover.Run)
	}
	if c.Failover() == config.FailoverFence {
		add("witness", a.failover.Witness)
	}
	add("telemetry", a.telemetry.Run)
	if _, chosen := c.APIServer.ExtraArgs["audit-log-maxbackup"]; !chosen {
		add("limit-audit-logs", kubetasks.AuditLimit{Dir: l.Logs(), Logger: log}.Run)
	}
	if c.PodAccess() != config.PodsStock {
		add("kubernetes-endpoints", endpoints.Follower{Cluster: c, Self: a.self, Layout: l, Balancer: a.balancer, Logger: log}.Run)
	}
	if c.Etcd.Backup.Continuous {
		add("continuous-backup", a.streamer.Run)
	}
	if c.HasSpares() {
		add("count-missing-masters", a.missing.Run)
	}
	return all
}
