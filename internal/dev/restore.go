package dev

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/hactl/hactl/internal/backup/checkpoint"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcdadmin"
	"github.com/hactl/hactl/internal/etcdcluster/etcdconf"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/etcdcluster/etcdrestore"
	"github.com/hactl/hactl/internal/mesh/rendezvous"
	"github.com/hactl/hactl/internal/pki"
)

// Restore is the backup from which a new folder's cluster is created. The first master restores
// the data and the others join it, like real machines.
type Restore struct {
	Backup string // its name
	// Cluster is the configuration in the backup. Only its name and its service and pod addresses
	// are used; in particular not its places for backups.
	Cluster *config.Cluster
	Secrets rendezvous.Secrets
	Prepare func(context.Context, etcdconf.Config) (*etcdrestore.Prepared, error)
	// Test returns an error, and discards the data, if the master would not serve them.
	Test func(context.Context, *etcdrestore.Prepared, *config.Cluster, layout.Layout) error
}

// Restored is the part of it that dev.json keeps.
type Restored struct {
	Backup      string `json:"backup"`
	Cluster     string `json:"cluster"`
	ServiceCIDR string `json:"serviceCIDR,omitempty"`
	ClusterCIDR string `json:"clusterCIDR,omitempty"`
}

func (r *Restore) info() *Restored {
	if r == nil {
		return nil
	}
	name := cmp.Or(r.Cluster.Name, "dev") // an etcd snapshot has no name
	return &Restored{r.Backup, name, r.Cluster.Kubernetes.ServiceCIDR, r.Cluster.Kubernetes.ClusterCIDR}
}

// sameRestore refuses to restore over an existing cluster, except to continue an interrupted
// restore.
func (f *Folder) sameRestore(r *Restore) error {
	if r == nil || f.Info.Restored != nil && f.Info.Restored.Backup == r.Backup {
		return nil
	}
	if f.Info.Restored != nil && f.neverRan() {
		return exitcode.Errorf(exitcode.Refused, "%s contains the unfinished restore of %s", f.Dir, f.Info.Restored.Backup).
			WithHint("%s; then the same command again", command(f.Dir, "down --purge"))
	}
	return exitcode.Errorf(exitcode.Refused, "%s already contains a cluster", f.Dir).
		WithHint("another --dir; or, to take that cluster back to the backup: %s", f.takeBack())
}

// takeBack are the commands that restore a backup over an existing cluster.
func (f *Folder) takeBack() string {
	return fmt.Sprintf("%s; hactl restore --root %s FILE; %s",
		command(f.Dir, "down"), plain.Word(filepath.Join(f.Dir, f.MasterNames()[0])), command(f.Dir, "up"))
}

// neverRan reports whether no master has ever been an etcd member: there are no data to lose.
func (f *Folder) neverRan() bool {
	return !slices.ContainsFunc(f.MasterNames(), func(name string) bool {
		l := f.Layout(name)
		_, err := etcddata.ReadIntent(l.State())
		return !errors.Is(err, fs.ErrNotExist) || exists(l.EtcdData())
	})
}

// dropFailedRestore deletes the folder after a restore that failed before it began, so that the
// next one can use it. A folder that was there before this command is kept.
func (f *Folder) dropFailedRestore() error {
	if !f.created || !f.neverRan() {
		return nil
	}
	return os.RemoveAll(f.Dir)
}

// restoreFirst restores the backup's data on the first master, unless that has been done.
func (f *Folder) restoreFirst(ctx context.Context, c *config.Cluster, cfg Config) error {
	if f.Info.Restored == nil {
		return nil
	}
	first := f.MasterNames()[0]
	l := f.Layout(first)
	alreadyDone := func(err error) error {
		if err == nil && cfg.Restore != nil {
			fmt.Fprintf(cfg.Progress, "%s was created from %s, which is not restored again. To take the cluster back to it: %s\n", f.Dir, cfg.Restore.Backup, f.takeBack())
		}
		return err
	}
	if _, err := etcddata.ReadIntent(l.State()); !errors.Is(err, fs.ErrNotExist) && !etcdrestore.HalfExchanged(l.State(), l.EtcdData()) {
		return alreadyDone(err)
	}
	if others, err := f.generations(); err != nil || len(others) > 0 && others[first].ClusterID == "" {
		return alreadyDone(err) // the restored cluster runs without this master, which joins it
	}
	if cfg.Restore == nil {
		return exitcode.Errorf(exitcode.Refused, "the restore of %s into %s was interrupted", f.Info.Restored.Backup, f.Dir).
			WithHint("run the same command with --restore to continue; to discard it: %s", command(f.Dir, "down --purge"))
	}
	member, err := etcdconf.FromConfig(c, l, first)
	if err != nil {
		return err
	}
	p, err := cfg.Restore.Prepare(ctx, member)
	if err == nil {
		err = cfg.Restore.Test(ctx, p, c, l)
	}
	if err != nil {
		return err
	}
	done, err := p.Begin()
	if err != nil {
		return errors.Join(err, p.Discard())
	}
	fmt.Fprintf(cfg.Progress, "%s: has the data of %s, revision %d\n", first, cfg.Restore.Backup, done.Revision)
	return nil
}

// joinRestored starts the masters that are in a restored cluster, and lets the others join them.
// It returns the hosts that still have to be started.
func (f *Folder) joinRestored(ctx context.Context, hosts []string, who joining, cfg Config) ([]string, error) {
	if len(who.joins) == 0 {
		return hosts, nil
	}
	ctx, cancel := context.WithTimeoutCause(ctx, cfg.Timeout, errNotReady)
	defer cancel()
	start := func(host string) error {
		if !slices.Contains(hosts, host) {
			return nil
		}
		hosts = slices.DeleteFunc(hosts, func(h string) bool { return h == host })
		return f.startHosts(ctx, []string{host}, cfg)
	}
	for _, name := range who.in {
		if err := start(name); err != nil {
			return hosts, err
		}
	}
	for _, name := range who.joins {
		aside, err := f.join(ctx, name)
		if aside != "" {
			fmt.Fprintf(cfg.Progress, "%s: joins the restored cluster; its old data are kept in %s\n", name, aside)
		}
		if err == nil {
			err = errors.Join(who.to.Save(f.Layout(name).State()), checkpoint.Finish(f.Layout(name)))
		}
		if err != nil {
			return hosts, fmt.Errorf("%s: join: %w", name, err)
		}
		if err := start(name); err != nil {
			return hosts, err
		}
	}
	return hosts, nil
}

// join adds a master to the cluster as a learner, and returns where its old data are; empty if
// there were none. There can only be one learner, so the previous one must have become a voter.
func (f *Folder) join(ctx context.Context, name string) (aside string, err error) {
	l := f.Layout(name)
	c, err := config.Load(l)
	if err != nil {
		return "", err
	}
	member, err := etcdconf.FromConfig(c, l, name)
	if err != nil {
		return "", err
	}
	files := etcdconf.ClientFiles(l)
	tlsConfig, err := pki.ClientTLS(pki.Files{Cert: files.Cert, Key: files.Key, CA: files.CA})
	if err != nil {
		return "", err
	}
	admin := etcdadmin.New(etcdadmin.Config{Endpoints: c.EtcdClientURLs(), TLS: tlsConfig})
	for {
		done, err := admin.Replace(ctx, member)
		if exists(done.Aside) {
			aside = done.Aside // even if the attempt failed afterwards
		}
		if err == nil {
			return aside, nil
		}
		if !sleep.For(ctx, 200*time.Millisecond) {
			return aside, errors.Join(context.Cause(ctx), err)
		}
	}
}
