package agent

import (
	"context"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/hactl/hactl/internal/agent/etcdconn"
	"github.com/hactl/hactl/internal/agent/withdraw"
	"github.com/hactl/hactl/internal/api"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/status/collect"
	"github.com/hactl/hactl/internal/status/downtime"
)

// newKeeper returns the part that follows the records of maintenance.
func (a *Agent) newKeeper() *withdraw.Keeper {
	return &withdraw.Keeper{
		Self: a.self.Name, Changes: &etcdconn.Changes{Client: a.etcd.Cluster, Prefix: layout.KeyMaintenance},
		Read: a.readMaintenance,
		Peek: func(ctx context.Context) (downtime.Roster, error) {
			return downtime.Read(ctx, a.etcd.Own(), clientv3.WithSerializable())
		},
		Report: func(ctx context.Context) (*status.Report, error) {
			return api.ClusterReport(ctx, a.cfg.Cluster, a.cfg.Layout)
		},
		MoveLeader: func(ctx context.Context) error {
			_, err := a.parts.upkeep.Admin.MoveLeader(ctx, "")
			return err
		},
		Outside: func() bool { return collect.ReadOutside(a.cfg.Layout).Why != "" },
		Manager: a.cfg.Manager, Record: a.events.Record, Marker: a.cfg.Layout.WithdrawnFile(),
	}
}

func (a *Agent) readMaintenance(ctx context.Context) (downtime.Roster, error) {
	return downtime.Read(ctx, a.etcd.Cluster)
}
