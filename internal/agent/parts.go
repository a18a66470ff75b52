package agent

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/hactl/hactl/internal/agent/backups"
	"github.com/hactl/hactl/internal/agent/endpoints"
	"github.com/hactl/hactl/internal/agent/kubetasks"
	"github.com/hactl/hactl/internal/agent/member"
	"github.com/hactl/hactl/internal/agent/observe"
	"github.com/hactl/hactl/internal/agent/peers"
	"github.com/hactl/hactl/internal/agent/supervise"
	"github.com/hactl/hactl/internal/agent/telemetry"
	"github.com/hactl/hactl/internal/agent/withdraw"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/status"
)

// Every part is a supervise.Runner. These interfaces are optional.
type (
	// noticer is a part that adds warnings to hactl status.
	noticer interface{ Notices() []status.WatchNotice }
	// instrumented is a part whose metrics only exist where it runs.
	instrumented interface{ Register(prometheus.Registerer) }
)

// add appends a part. The parts are stopped in reverse order, so that none is used after it has stopped:
// the watchdog stops before gossip, and the events are written last.
func (a *Agent) add(name string, r supervise.Runner) {
	a.parts = append(a.parts, supervise.Part{Name: name, Runner: r})
	if i, ok := r.(instrumented); ok {
		i.Register(a.registry)
	}
}

// addParts adds the parts of every machine, and then those of a spare or a master.
func (a *Agent) addParts() {
	if m, ok := a.Manager.(supervise.Runner); ok {
		a.add("systemd-signals", m)
	}
	a.add("write-events", a.events)
	a.add("renew-certificates", a.certificates)
	a.add("record-units", &observe.Units{Env: a.Env})
	a.add("compare-clocks", a.clocks)
	a.add("check-ports", a.ports)
	a.parts = append(a.parts, supervise.Part{Name: "gossip", Runner: a.gossip, Essential: true})
	a.add("rendezvous", a.rendezvous)
	a.add("backups", backups.NewScheduler(a.Env, a.ledger, a.missing.ToReplace))
	a.add("watch-configuration", &configWatch{Env: a.Env})
	a.parts = append(a.parts, a.rotations.Parts()...)
	upgrade := newUpgradeFollower(a.Env)
	a.add("watch-upgrade", upgrade.Changes)
	a.add("start-upgrade", upgrade)
	a.add("end-drills", a.drills)
	a.add("watchdog", a.watchdog)
	if a.IsSpare {
		a.add("standby", a.standby)
		return
	}
	a.addMasterParts()
}

// addMasterParts adds the parts that need an etcd member or an API server.
func (a *Agent) addMasterParts() {
	env, c, l, log := a.Env, a.Cluster, a.Layout, a.Logger
	a.add("follow-voters", supervise.Func(a.Etcd.FollowVoters))
	a.add("etcd-stand-in", &member.StandIn{Env: env})
	a.add("announce-readiness", peers.Announcer{Gossip: a.gossip, APIServerReady: a.Probes.APIServerReady, SyncTime: a.upkeep.SyncTime})
	a.add("warn-balancer", supervise.Func(a.gossip.WarnBalancer))
	a.add("record-backends", &observe.Backends{Env: env})
	a.add("promote-learners", &member.Learners{Env: env, Admin: a.upkeep.Admin})
	a.add("rebuild-member", a.rejoiner)
	a.add("reset-apiserver-cache", &kubetasks.CacheReset{Env: env, Renew: a.certificates.Ensure})
	a.add("release-held-pods", &kubetasks.HeldPods{Env: env, Troubles: a.troubles})
	a.add("check-apiserver-cache", a.cache)
	a.add("etcd-upkeep", a.upkeep)
	a.add("record-trends", &observe.Trends{File: l.TrendsFile(), Member: a.Probes.MemberGauges, Balancer: a.Balancer.Status, Logger: log})
	a.add("role-bindings", &kubetasks.Bindings{Bind: a.host.Bind, Troubles: a.troubles, Logger: log})
	a.add("render-addons", supervise.Func(a.addons.render))
	a.add("apply-addons", supervise.Func(a.addons.apply))
	a.add("check-apiserver-start", &kubetasks.StartCheck{Env: env, Troubles: a.troubles})
	a.add("check-services", &kubetasks.ServiceCheck{Env: env, Troubles: a.troubles})
	a.add("watch-quarantined", a.quarantine.Marks)
	a.add("quarantine", a.quarantine)
	a.add("watch-maintenance", a.maintenance.Changes)
	a.add("maintenance", a.maintenance)
	a.add("end-lapsed-maintenance", withdraw.NewLapses(env, a.maintenance))
	a.add("approve-kubelet-certificates", kubetasks.Approver{Env: env, Troubles: a.troubles})
	a.add("nodes", a.nodes)
	a.add("ingress-addresses", kubetasks.IngressAddresses{Env: env})
	a.add("volumes", a.storage)
	a.add("security", kubetasks.Security{Env: env, Troubles: a.troubles})
	if c.Tunnels() {
		a.add("tunnel-nodes", kubetasks.TunnelNodes{Layout: l, Logger: log})
	}
	if a.failover != nil {
		a.add("node-failover", a.failover)
	}
	if c.Failover() == config.FailoverFence {
		a.add("witness", supervise.Func(a.failover.Witness))
	}
	a.add("telemetry", &telemetry.Telemetry{Env: env, Addons: telemetry.AddonsIn(a.Etcd.Own())})
	if _, chosen := c.APIServer.ExtraArgs["audit-log-maxbackup"]; !chosen {
		a.add("limit-audit-logs", kubetasks.AuditLimit{Dir: l.Logs(), Logger: log})
	}
	if c.PodAccess() != config.PodsStock {
		a.add("kubernetes-endpoints", endpoints.Follower{Env: env})
	}
	if c.Etcd.Backup.Continuous {
		a.add("continuous-backup", backups.NewStreamer(env, a.ledger))
	}
	if c.HasSpares() {
		a.add("count-missing-masters", a.missing)
	}
}
