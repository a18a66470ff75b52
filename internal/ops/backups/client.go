package backups

import (
	"cmp"
	"context"
	"crypto/tls"
	"io"
	"os"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/hactl/hactl/internal/backup"
	"github.com/hactl/hactl/internal/backup/job"
	"github.com/hactl/hactl/internal/backup/ledger"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcdadmin"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/ops/connect"
	"github.com/hactl/hactl/internal/ops/steps"
)

// Config says on which master a Client works.
type Config struct {
	Layout   layout.Layout
	Master   string    // this master's name; empty: the host's
	Throttle bool      // take several times as long, so that API clients notice less
	Progress io.Writer // nil: none
}

// Client works on the backups of this master's cluster.
type Client struct {
	cfg     Config
	cluster *config.Cluster
	gossip  []byte
	tls     *tls.Config // for etcd
	etcd    *clientv3.Client
	ledger  *ledger.Ledger
	job     *job.Job
}

// Open returns a Client, which the caller closes. It does not wait for etcd.
func Open(cfg Config) (c *Client, err error) {
	l := cfg.Layout
	cfg.Progress = cmp.Or(cfg.Progress, io.Discard)
	if cfg.Master == "" {
		if cfg.Master, err = os.Hostname(); err != nil {
			return nil, err
		}
	}
	cluster, err := config.Load(l)
	if err != nil {
		return nil, err
	}
	gossip, err := connect.GossipKey(l)
	if err != nil {
		return nil, err
	}
	conf, err := master.EtcdTLS(l)
	if err != nil {
		return nil, err
	}
	c = &Client{cfg: cfg, cluster: cluster, gossip: gossip, tls: conf}
	if c.etcd, err = connect.Etcd(l, cluster.EtcdClientURLs()...); err != nil {
		return nil, err
	}
	if c.ledger, err = ledger.New(c.etcd, gossip, cluster.Name); err != nil {
		c.Close()
		return nil, err
	}
	c.job = job.New(job.Config{
		Cluster: cluster, Layout: l, Master: cfg.Master, Ledger: c.ledger, Gentle: cfg.Throttle,
		Admin: etcdadmin.New(etcdadmin.Config{Endpoints: cluster.EtcdClientURLs(), TLS: conf, StateDir: l.State()}),
		Files: func() (map[string][]byte, error) { return master.BackupFiles(l, cluster) },
	})
	return c, nil
}

// Close closes the connection to etcd.
func (c *Client) Close() { _ = c.etcd.Close() }

func (c *Client) say(format string, args ...any) { steps.Say(c.cfg.Progress, format, args...) }

// Owner says which backups belong to this cluster.
func (c *Client) Owner(ctx context.Context) (backup.Owner, error) { return c.ledger.Owner(ctx) }

// checkQuorum returns an error if etcd has no quorum: every write would then hang until the timeout.
func (c *Client) checkQuorum(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	if _, err := c.etcd.Get(ctx, layout.KeyProbe); err != nil {
		return exitcode.Errorf(exitcode.Unreachable, "etcd has no quorum, or does not respond: %w", err).WithHint("hactl status")
	}
	return nil
}

// PrintKey writes the recovery key to w, and records that somebody has it. Without etcd, which is
// when the key is needed, it writes this master's own copy.
func (c *Client) PrintKey(ctx context.Context, w io.Writer) (err error) {
	down := c.checkQuorum(ctx)
	var key []byte
	if down == nil {
		key, err = job.KeepRecoveryKey(ctx, c.ledger, c.cfg.Layout)
	} else if key, err = job.ReadRecoveryKey(c.cfg.Layout); err != nil {
		return exitcode.Errorf(exitcode.Unreachable, "%w; and this master has no copy of the key: %w", down, err).WithHint("the same command on another master")
	}
	if err != nil {
		return err
	}
	if _, err := w.Write(key); err != nil {
		return err
	}
	c.say("Keep this key somewhere other than the masters: in a password manager, or on paper.")
	c.say("It opens every backup, and with it every secret of the cluster. Without it, only etcd.backup.recipients can open them.")
	if down != nil {
		c.say("etcd does not respond: this is this master's own copy of the key. hactl status will keep asking you to save it.")
		return nil
	}
	return c.ledger.Update(ctx, noteKeySaved)
}
