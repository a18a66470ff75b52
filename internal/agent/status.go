package agent

import (
	"context"
	"slices"

	"github.com/hactl/hactl/internal/base/pressure"
	"github.com/hactl/hactl/internal/base/version"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/status/collect"
)

// status returns the answer to GET /v1/node.
func (a *Agent) status(ctx context.Context) (*status.Node, error) {
	sources := collect.Local{Layout: a.Layout, Manager: a.Manager}.Sources()
	sources.Name, sources.Address, sources.Version = a.Self.Name, a.Self.Address, version.Release
	sources.Peers, sources.Watchdog, sources.OwnEtcd = a.gossip.Report, a.watchdogStatus, a.rejoiner.Report()
	if len(a.Cluster.Masters) == 1 { // another master that asks may not wait longer, and would get nothing instead of a part
		sources.Overloaded = pressure.Overloaded
	}
	sources.OwnEtcd.Sync, sources.OwnEtcd.FullIn = status.In(a.upkeep.SyncTime()), status.In(a.upkeep.FullIn())
	if a.IsSpare {
		sources.OwnEtcd.Spare = a.standby.Report()
	}
	node := collect.Gather(ctx, sources)
	node.Volumes = a.storage.Report()
	node.Cache, node.Rendezvous, node.Blocked = a.cache.Report(), a.rendezvous.Report(), a.ports.Blocked()
	if a.failover != nil {
		node.Failover = a.failover.Report()
	}
	return node, nil
}

// watchdogStatus also has the notices of all other parts.
func (a *Agent) watchdogStatus(context.Context) (*status.Watchdog, error) {
	w := a.watchdog.Report()
	w.Marked = a.quarantine.Reason()
	for _, p := range a.parts {
		if n, ok := p.Runner.(noticer); ok {
			w.Notices = append(w.Notices, n.Notices()...)
		}
	}
	w.Notices = slices.Concat(w.Notices, a.troubles.Notices(), a.failures.Notices())
	return w, nil
}
