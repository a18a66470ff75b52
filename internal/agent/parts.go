package agent

import (
	"context"

	"github.com/hactl/hactl/internal/agent/addons"
	"github.com/hactl/hactl/internal/agent/backups"
	"github.com/hactl/hactl/internal/agent/endpoints"
	"github.com/hactl/hactl/internal/agent/keys"
	"github.com/hactl/hactl/internal/agent/kubetasks"
	"github.com/hactl/hactl/internal/agent/lifecycle"
	"github.com/hactl/hactl/internal/agent/member"
	"github.com/hactl/hactl/internal/agent/observe"
	"github.com/hactl/hactl/internal/agent/peers"
	"github.com/hactl/hactl/internal/agent/repair"
	"github.com/hactl/hactl/internal/agent/report"
	"github.com/hactl/hactl/internal/agent/spare"
	"github.com/hactl/hactl/internal/agent/supervise"
	"github.com/hactl/hactl/internal/agent/telemetry"
	"github.com/hactl/hactl/internal/agent/upgrades"
	"github.com/hactl/hactl/internal/agent/withdraw"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/drill"
)

// parts are those that the API, or another part, takes an input from.
type parts struct {
	certificates *keys.Certificates
	rotations    *keys.Rotations
	gossip       *peers.Gossip
	clocks       *peers.Clocks
	ports        *peers.Ports
	rendezvous   *peers.Rendezvous
	learners     *member.Learners
	rejoiner     *member.Rejoiner
	upkeep       *member.Upkeep
	loss         *member.PacketLoss
	watchdog     *repair.Watchdog
	quarantine   *repair.Quarantine
	maintenance  *withdraw.Keeper
	missing      *spare.Missing
	standby      *spare.Standby // nil: this machine is no spare
	backups      *backups.Scheduler
	upgrade      *upgrades.Follower
	drills       *drill.Target
	addons       *addons.Parts
	troubles     kubetasks.Troubles
	bindings     kubetasks.Bindings
	nodes        kubetasks.Nodes
	cache        *kubetasks.CacheCheck
	telemetry    *telemetry.Telemetry
	failures     *report.PartFailures
}

// list returns the parts to run. They are stopped in reverse order, so that none is used after it
// has stopped: the watchdog stops before gossip, and the events are written last.
func (a *Agent) list() []supervise.Part {
	c, l, p, log, record := a.cfg.Cluster, a.cfg.Layout, &a.parts, a.cfg.Logger, a.events.Record
	var all []supervise.Part
	add := func(name string, run func(context.Context) error) {
		all = append(all, supervise.Part{Name: name, Run: run})
	}

	if m, ok := a.cfg.Manager.(interface{ Run(context.Context) error }); ok {
		add("systemd-signals", m.Run)
	}
	add("write-events", a.events.Run)
	add("renew-certificates", p.certificates.Run)
	add("record-units", (&observe.Units{Manager: a.cfg.Manager, Record: record}).Run)
	add("compare-clocks", p.clocks.Run)
	add("check-ports", p.ports.Run)
	all = append(all, supervise.Part{Name: "gossip", Run: p.gossip.Run, Essential: true})
	add("rendezvous", p.rendezvous.Run)
	add("backups", p.backups.Run)
	add("watch-configuration", (&lifecycle.ConfigWatch{Cluster: c, Self: a.self, Layout: l, Manager: a.cfg.Manager, Logger: log}).Run)
	all = append(all, p.rotations.Parts()...)
	add("watch-upgrade", p.upgrade.Changes.Run)
	add("start-upgrade", p.upgrade.Run)
	add("end-drills", p.drills.Run)
	add("watchdog", p.watchdog.Run)
	if a.isSpare {
		add("standby", p.standby.Run)
		return all
	}

	add("follow-voters", a.etcd.FollowVoters)
	add("etcd-stand-in", (&member.StandIn{Cluster: c, Self: a.self, Layout: l, Logger: log}).Run)
	add("announce-readiness", p.gossip.Announce)
	add("warn-balancer", p.gossip.WarnBalancer)
	add("record-backends", (&observe.Backends{Balancer: a.balancer, EventsFile: l.EventsFile(), Record: record}).Run)
	add("promote-learners", p.learners.Run)
	add("rebuild-member", p.rejoiner.Run)
	add("reset-apiserver-cache", (&kubetasks.CacheReset{Layout: l, Manager: a.cfg.Manager, Renew: p.certificates.Ensure, Record: record, Logger: log}).Run)
	add("check-apiserver-cache", p.cache.Run)
	add("etcd-upkeep", p.upkeep.Run)
	add("avoid-packet-loss", p.loss.Run)
	add("record-trends", (&observe.Trends{File: l.TrendsFile(), Member: a.probes.MemberGauges, Balancer: a.balancer.Status, Logger: log}).Run)
	add("role-bindings", p.bindings.Run)
	add("render-addons", p.addons.Render)
	add("apply-addons", p.addons.Apply)
	add("check-apiserver-start", (&kubetasks.StartCheck{
		Layout: l, APIServer: c.APIServerAddress(a.self), Ready: a.probes.APIServerReady, Troubles: &p.troubles, Logger: log,
	}).Run)
	services := &kubetasks.ServiceCheck{Cluster: c, Self: a.self, Layout: l, Troubles: &p.troubles, Logger: log}
	services.Register(a.registry)
	add("check-services", services.Run)
	add("watch-quarantined", p.quarantine.Marks.Run)
	add("quarantine", p.quarantine.Run)
	add("watch-maintenance", p.maintenance.Changes.Run)
	add("maintenance", p.maintenance.Run)
	add("approve-kubelet-certificates", kubetasks.Approver{Cluster: c, Layout: l, Troubles: &p.troubles, Record: record, Logger: log}.Run)
	add("nodes", p.nodes.Run)
	add("telemetry", p.telemetry.Run)
	if c.PodAccess() != config.PodsStock {
		add("kubernetes-endpoints", endpoints.Follower{Cluster: c, Self: a.self, Layout: l, Balancer: a.balancer, Logger: log}.Run)
	}
	if c.HasSpares() {
		add("count-missing-masters", p.missing.Run)
	}
	return all
}
