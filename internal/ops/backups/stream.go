package backups

import (
	"context"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"

	"github.com/hactl/hactl/internal/backup"
	"github.com/hactl/hactl/internal/backup/chain"
	"github.com/hactl/hactl/internal/backup/job"
	"github.com/hactl/hactl/internal/backup/ledger"
	"github.com/hactl/hactl/internal/backup/stream"
	"github.com/hactl/hactl/internal/base/etcdclient"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/etcdcluster/backlog"
	"github.com/hactl/hactl/internal/etcdcluster/etcdconf"
	"github.com/hactl/hactl/internal/master"
)

// saveWait limits a full backup for a new chain, like a scheduled one.
const saveWait = time.Hour

// Stream does this master's part of the continuous backup until ctx ends. Once it has begun, it records its
// failures for hactl status, and goes on.
func (c *Client) Stream(ctx context.Context) error {
	plan, l := c.cluster.Etcd.Backup, c.cfg.Layout
	self, ok := c.cluster.MasterByName(c.cfg.Master)
	if !plan.Continuous || !ok {
		return exitcode.Errorf(exitcode.Usage, "etcd.backup.continuous is not set, or %q is no master", c.cfg.Master).
			WithHint("set it in cluster.yaml, and the agents run this command")
	}
	// If this master's member fails, another master writes.
	own, err := etcdclient.New(etcdclient.Config{Endpoints: []string{self.EtcdClientURL()}, TLS: c.tls, DialOptions: []grpc.DialOption{
		grpc.WithStaticConnWindowSize(etcdconf.Window), grpc.WithStaticStreamWindowSize(etcdconf.Window),
		grpc.WithConnectParams(grpc.ConnectParams{
			Backoff: backoff.Config{BaseDelay: time.Second, Multiplier: 1, MaxDelay: time.Second}, MinConnectTimeout: 5 * time.Second,
		}),
	}})
	if err != nil {
		return err
	}
	defer own.Close()
	book, err := ledger.New(own, c.gossip, c.cluster.Name)
	if err != nil {
		return err
	}
	var writers sync.WaitGroup
	for _, url := range plan.To {
		w := stream.New(stream.Config{
			URL: url, Master: self.Name, Etcd: own, Ledger: book, Prefix: etcdconf.KubernetesKeysOf(c.cluster).Dir(),
			Keys: c.streamKeys, Save: c.saveBase, Retention: chain.Retention{Keep: plan.Keep, Every: plan.Every},
			Backlog: func(ctx context.Context, from int64) (*backlog.Page, error) {
				return backlog.Fetch(ctx, l.State(), from)
			},
			Open: func() (backup.Target, error) { return job.Destination(c.cluster, l, url) },
		})
		writers.Go(func() { w.Run(ctx) })
	}
	writers.Wait()
	return nil
}

// streamKeys reads everything anew, since the command runs for months.
func (c *Client) streamKeys(ctx context.Context) (k stream.Keys, err error) {
	l := c.cfg.Layout
	cluster, err := config.Load(l)
	if err != nil {
		return k, err
	}
	recovery, err := job.ReadRecoveryKey(l) // the agent keeps it up to date
	if err != nil {
		if recovery, err = job.KeepRecoveryKey(ctx, c.ledger, l); err != nil {
			return k, err
		}
	}
	if k.Files, err = master.BackupFiles(l, cluster); err != nil {
		return k, err
	}
	// If a rotation has just begun, the files may have new keys, which the old recovery key must not reveal.
	if next, err := job.ReadRecoveryKey(l); err == nil {
		recovery = next
	}
	if k.Identities, err = backup.ParseIdentities(recovery); err != nil {
		return k, err
	}
	if k.Recipients, err = backup.Recipients(recovery, cluster.Etcd.Backup.Recipients); err != nil {
		return k, err
	}
	k.Kubernetes = job.WrittenBy(cluster, l)
	return k, nil
}

// saveBase makes a full backup with the present configuration.
func (c *Client) saveBase(ctx context.Context) error {
	fresh, err := Open(c.cfg)
	if err != nil {
		return err
	}
	defer fresh.Close()
	ctx, cancel := context.WithTimeout(ctx, saveWait)
	defer cancel()
	_, err = fresh.job.Save(ctx)
	return err
}
