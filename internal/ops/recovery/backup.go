package recovery

import (
	"context"
	"errors"

	"github.com/hactl/hactl/internal/backup/job"
	"github.com/hactl/hactl/internal/backup/ledger"
	"github.com/hactl/hactl/internal/etcdcluster/etcdadmin"
	"github.com/hactl/hactl/internal/etcdcluster/etcdrestore"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/ops/connect"
)

// backup makes a backup of the old cluster's data, like a scheduled one. It is recorded in the
// copied data, so that the new cluster knows about it.
func (r *run) backup(ctx context.Context, replay *etcdrestore.Replay) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, r.BackupWait)
	defer cancel()
	gossip, err := connect.GossipKey(r.Layout)
	if err != nil {
		return "", err
	}
	l, err := ledger.New(replay.Client(), gossip, r.Cluster.Name)
	if err != nil {
		return "", err
	}
	done, err := job.New(job.Config{
		Cluster: r.Cluster, Layout: r.Layout, Master: r.Self, Ledger: l,
		Admin: etcdadmin.New(etcdadmin.Config{Endpoints: []string{replay.Endpoint()}}),
		Files: func() (map[string][]byte, error) { return master.BackupFiles(r.Layout, r.Cluster) },
	}).Save(ctx)
	if err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded) {
		err = ctx.Err()
	}
	return done.Name, err
}
