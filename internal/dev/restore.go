package dev

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/backup/checkpoint"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/mounts"
	"github.com/hactl/hactl/internal/base/ondisk"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcdrestore"
	"github.com/hactl/hactl/internal/kube"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/mesh/rendezvous"
	"github.com/hactl/hactl/internal/ops/converge"
	"github.com/hactl/hactl/internal/ops/journal"
	"github.com/hactl/hactl/internal/ops/restore"
	"github.com/hactl/hactl/internal/ops/steps"
)

// Restore is the backup from which a new directory's cluster is created. The first master runs
// hactl restore --without the others, and those join it.
type Restore struct {
	backup  string // its name
	cluster *config.Cluster
	secrets rendezvous.Secrets
	run     func(ctx context.Context, machine converge.Config, without []string, timeout time.Duration) error
}

// FromBackup adapts src to a dev cluster, which is an isolated copy of the original. Of the backup's
// configuration it only uses the name and the service and pod addresses; in particular not the backup
// destinations.
func FromBackup(src *restore.Source) (*Restore, error) {
	cluster, err := src.Config()
	if err != nil {
		return nil, err
	}
	if own, ok := master.Archived(src.Files).Read(filepath.Join("/", cluster.APIServer.ExtraArgs["encryption-provider-config"])); ok {
		src.Secrets[strings.TrimPrefix(kube.EncryptionFile(layout.Layout{}), "/")] = own // without the flag, it must be in the usual file
	}
	src.Files, src.Manifest.Members = nil, nil // the original members may keep running
	run := func(ctx context.Context, machine converge.Config, without []string, timeout time.Duration) error {
		_, err := restore.Run(ctx, restore.Options{Machine: machine, Without: without, Source: src, AcceptAmbiguous: true, Timeout: timeout})
		return err
	}
	return &Restore{src.ID, cluster, src.Secrets, run}, nil
}

// Restored is the part of it that dev.json keeps.
type Restored struct {
	Backup        string `json:"backup"`
	Cluster       string `json:"cluster"`
	ServiceCIDR   string `json:"serviceCIDR,omitempty"`
	ClusterCIDR   string `json:"clusterCIDR,omitempty"`
	ClusterDomain string `json:"clusterDomain,omitempty"`
}

func (r *Restore) info() *Restored {
	if r == nil {
		return nil
	}
	name := cmp.Or(r.cluster.Name, "dev") // an etcd snapshot has no name
	return &Restored{r.backup, name, r.cluster.Kubernetes.ServiceCIDR, r.cluster.Kubernetes.ClusterCIDR, r.cluster.Kubernetes.ClusterDomain}
}

// sameRestore refuses to restore over an existing cluster, except to continue an interrupted
// restore.
func (f *Directory) sameRestore(r *Restore) error {
	continues := r != nil && f.Info.Restored != nil && f.Info.Restored.Backup == r.backup
	if r == nil || continues {
		return nil
	}
	if f.Info.Restored != nil && f.neverRan() {
		return exitcode.Errorf(exitcode.Refused, "%s contains the unfinished restore of %s", f.Dir, f.Info.Restored.Backup).
			WithHint("%s; then the same command again", Command(f.Dir, "down --purge"))
	}
	return exitcode.Errorf(exitcode.Refused, "%s already contains a cluster", f.Dir).
		WithHint("another --dir; or, to take that cluster back to the backup: %s", f.restoreHint())
}

// restoreHint are the commands that restore a backup over an existing cluster.
func (f *Directory) restoreHint() string {
	return fmt.Sprintf("%s; hactl restore --root %s FILE; %s",
		Command(f.Dir, "down"), plain.Word(filepath.Join(f.Dir, f.MasterNames()[0])), Command(f.Dir, "up"))
}

// neverRan reports whether no master has ever been an etcd member: there are no data to lose.
func (f *Directory) neverRan() bool {
	return !slices.ContainsFunc(f.MasterNames(), func(name string) bool {
		return f.hasIntent(name) || ondisk.Exists(f.Layout(name).EtcdData())
	})
}

// dropFailedRestore deletes the directory after a restore that failed before it began, so that the
// next one can use it. A directory that was there before this command is kept.
func (f *Directory) dropFailedRestore() error {
	if !f.created || !f.neverRan() {
		return nil
	}
	return mounts.Remove(f.Dir)
}

// mustRestore reports whether the backup has yet to be restored.
func (f *Directory) mustRestore(cfg Config) (bool, error) {
	if f.Info.Restored == nil {
		return false, nil
	}
	first := f.MasterNames()[0]
	l := f.Layout(first)
	members, err := f.generations()
	switch {
	case err != nil:
		return false, err
	case f.hasIntent(first) && !etcdrestore.HalfExchanged(l.State(), l.EtcdData()),
		len(members) > 0 && members[first].ClusterID == "": // the restored cluster runs without this master, which joins it
		if cfg.Restore != nil {
			fmt.Fprintf(cfg.Progress, "%s was created from %s, which is not restored again. To take the cluster back to it: %s\n",
				f.Dir, cfg.Restore.backup, f.restoreHint())
		}
		return false, nil
	case cfg.Restore == nil:
		return false, exitcode.Errorf(exitcode.Refused, "the restore of %s into %s was interrupted", f.Info.Restored.Backup, f.Dir).
			WithHint("run the same command with --restore to continue; to discard it: %s", Command(f.Dir, "down --purge"))
	}
	return true, nil
}

// restoreFirst restores the backup on the first master. It calls hasData once the others can join.
func (f *Directory) restoreFirst(ctx context.Context, cfg Config, hasData func()) error {
	names := f.MasterNames()
	machine := f.bootstrapConfig(names[0], cfg)
	machine.Journaled = func(step, state string) {
		if step == journal.StepIntent && state == steps.Done {
			hasData()
		}
	}
	err := cfg.Restore.run(ctx, machine, names[1:], cfg.setUpTimeout())
	if _, begun := checkpoint.Pending(machine.Layout); err != nil && begun { // the ways out for a machine do not apply
		return exitcode.Errorf(exitcode.Of(err), "%w", err).WithHint("the same command again; to discard the cluster: %s", Command(f.Dir, "down --purge"))
	}
	return err
}
