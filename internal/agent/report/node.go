package report

import (
	"context"
	"time"

	"github.com/hactl/hactl/internal/base/pressure"
	"github.com/hactl/hactl/internal/base/version"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/status/collect"
	"github.com/hactl/hactl/internal/units"
)

// Node collects this master's status from the agent's parts.
type Node struct {
	Self    config.Master
	Layout  layout.Layout
	Manager units.Manager

	Peers       func(context.Context) ([]status.Peer, error)
	Watchdog    func() *status.Watchdog
	Quarantined func() string // why this host is; empty: it is not
	Notices     []func() []status.WatchNotice
	Member      func() *status.OwnEtcd
	SyncTime    func() time.Duration
	FullIn      func() time.Duration
	Spare       func() *status.Spare    // nil: this machine is none
	Failover    func() *status.Failover // nil: it takes no part in nodeFailover
	Cache       func() *status.Cache
	Volumes     func() *status.Volumes
	Rendezvous  func() *status.Rendezvous
	Blocked     func() []status.Blocked
	Lone        bool // the configuration has no other master
}

// Gather returns the answer to GET /v1/node.
func (n Node) Gather(ctx context.Context) (*status.Node, error) {
	sources := collect.Local{Layout: n.Layout, Manager: n.Manager}.Sources()
	sources.Name, sources.Address, sources.Version = n.Self.Name, n.Self.Address, version.Release
	sources.Peers, sources.Watchdog, sources.OwnEtcd = n.Peers, n.watchdog, n.Member()
	if n.Lone { // another master that asks may not wait longer, and would get nothing instead of a part
		sources.Overloaded = pressure.Overloaded
	}
	sources.OwnEtcd.Sync, sources.OwnEtcd.FullIn = status.In(n.SyncTime()), status.In(n.FullIn())
	if n.Spare != nil {
		sources.OwnEtcd.Spare = n.Spare()
	}
	node := collect.Gather(ctx, sources)
	node.Volumes = n.Volumes()
	node.Cache, node.Rendezvous, node.Blocked = n.Cache(), n.Rendezvous(), n.Blocked()
	if n.Failover != nil {
		node.Failover = n.Failover()
	}
	return node, nil
}

func (n Node) watchdog(context.Context) (*status.Watchdog, error) {
	w := n.Watchdog()
	w.Marked = n.Quarantined()
	for _, notices := range n.Notices {
		w.Notices = append(w.Notices, notices()...)
	}
	return w, nil
}
