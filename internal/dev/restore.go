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

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcdconf"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/etcdcluster/etcdrestore"
	"github.com/hactl/hactl/internal/mesh/rendezvous"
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
			WithHint("%s; then the same command again", Command(f.Dir, "down --purge"))
	}
	return exitcode.Errorf(exitcode.Refused, "%s already contains a cluster", f.Dir).
		WithHint("another --dir; or, to take that cluster back to the backup: %s", f.takeBack())
}

// takeBack are the commands that restore a backup over an existing cluster.
func (f *Folder) takeBack() string {
	return fmt.Sprintf("%s; hactl restore --root %s FILE; %s",
		Command(f.Dir, "down"), plain.Word(filepath.Join(f.Dir, f.MasterNames()[0])), Command(f.Dir, "up"))
}

// neverRan reports whether no master has ever been an etcd member: there are no data to lose.
func (f *Folder) neverRan() bool {
	return !slices.ContainsFunc(f.MasterNames(), func(name string) bool {
		return f.hasIntent(name) || exists(f.Layout(name).EtcdData())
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
			WithHint("run the same command with --restore to continue; to discard it: %s", Command(f.Dir, "down --purge"))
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
