package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/hactl/hactl/internal/api"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/etcdcluster/etcdrestore"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/mesh/rendezvous"
	"github.com/hactl/hactl/internal/ops/backups"
	"github.com/hactl/hactl/internal/ops/converge"
	"github.com/hactl/hactl/internal/ops/journal"
	"github.com/hactl/hactl/internal/ops/local"
	"github.com/hactl/hactl/internal/ops/membership"
	"github.com/hactl/hactl/internal/pki"
)

// online is a restore on a running machine, while its steps run.
type online struct {
	*run
	master   *membership.Candidate
	progress progress
	prepared *etcdrestore.Prepared // the backup's data, ready for use
}

func (r *run) newOnline() *online {
	machine := r.Machine
	machine.File = r.configFile
	wanted := converge.Wanted{FromBackup: true}.AsRepair()
	o := &online{run: r, master: membership.New(machine, membership.Request{Without: r.Without}, wanted)}
	o.master.Provides = r.files.Missing
	o.master.Terms = membership.Terms{Key: o.rendezvousKey, Stranger: "a master is running", Restores: r.src.ID}
	return o
}

// rendezvousKey derives the key from the backup, since the token may have expired. No secrets are handed out:
// everybody has them from the backup.
func (o *online) rendezvousKey() ([]byte, func() (rendezvous.Secrets, error), error) {
	gossip, err := pki.ParseGossipKey(master.GossipKeyIn(o.src.Secrets))
	if err != nil {
		return nil, nil, fmt.Errorf("the backup's gossip key: %w", err)
	}
	key, err := rendezvous.RestoreKey(gossip, o.master.Cluster.Name)
	return key, func() (rendezvous.Secrets, error) { return nil, nil }, err
}

// online restores on this machine, together with the other masters.
func (r *run) online(ctx context.Context) error {
	if own, err := etcddata.ReadGeneration(r.layout.State()); err == nil && !r.Again {
		_, r.Again = etcddata.Overtaken(own, r.otherGenerations(ctx)) // the others have been restored again since this machine was
	}
	if err := r.confirmOnline(ctx); err != nil {
		return err
	}
	o := r.newOnline()
	if err := o.master.Identify(); err != nil {
		return err
	}
	last, err := o.master.Begin(journal.CommandRestore)
	if err != nil {
		return err
	}
	defer o.master.Close()
	defer func() { _ = o.prepared.Discard() }()
	if o.progress, err = readProgress(r.layout, r.src.ID, r.Again); err != nil { // again, now under the lock
		return err
	}
	o.progress.Asked, o.progress.Moment = r.src.from.asked(), r.src.fixed
	o.master.Journal.Restore, o.master.Journal.Repeated = &o.progress.RestoreRecord, o.progress.repeated
	err = o.runSteps(ctx)
	if errors.Is(err, errDeclined) {
		return cmp.Or(o.master.Journal.Revert(last), err)
	}
	if err != nil {
		return err
	}
	r.result.Start, r.result.Unchanged = &o.master.Result, o.progress.repeated
	return o.master.Finish()
}

// runSteps runs the steps in order, until this machine serves or turns out to be a spare.
func (o *online) runSteps(ctx context.Context) error {
	for _, s := range o.steps() {
		if s.Name == stepQuiet && o.Timeout > 0 { // reading the backup has no limit
			var cancel context.CancelFunc
			ctx, cancel = context.WithTimeout(ctx, o.Timeout)
			defer cancel()
		}
		if err := o.master.RunStep(ctx, s); err != nil || o.master.Result.Spare {
			return err
		}
	}
	return nil
}

// confirmOnline prints the plan and asks, unless the machine is already in the restored cluster.
func (r *run) confirmOnline(ctx context.Context) error {
	last, err := readProgress(r.layout, r.src.ID, r.Again)
	if err != nil {
		return err
	}
	if last.restored {
		r.say("%s has already been restored from this backup: its data stays as it is, and its services are started", r.self.Name)
		r.listAside()
		r.files, r.rotated = master.FilePlan{}, nil // nothing is replaced
		return local.RefuseMixedState(r.layout)
	}
	if r.src.Manifest.ID != "" {
		_ = backups.Protect(ctx, r.layout, r.src.Manifest.Name()) // an empty machine has nobody to tell
	}
	r.announce()
	return r.confirm("Make this machine (%s) a master of %s in that state? The cluster's services on this machine will be stopped.", r.self.Name, r.cluster.Name)
}

// restoredMaster returns a name if a master already runs the restored cluster: its agent does not come to this
// rendezvous.
func (o *online) restoredMaster(ctx context.Context) string {
	if slices.ContainsFunc(o.otherGenerations(ctx), o.isRestored) {
		return "a restored master"
	}
	return ""
}

// isRestored reports whether another master's generation is the restored cluster that this machine
// should join. A machine that is restored late may use a backup which that cluster has made since.
func (o *online) isRestored(g etcddata.Generation) bool {
	madeTheBackup := g.Cause == etcddata.Restoring && g.ClusterID == o.src.Manifest.EtcdID && g.ClusterID != o.progress.Replaces
	return o.progress.created(g) || madeTheBackup
}

// otherGenerations asks the other masters which cluster they are in.
func (r *run) otherGenerations(ctx context.Context) []etcddata.Generation {
	if r.generations != nil {
		return r.generations(ctx)
	}
	return etcddata.GenerationsIn(api.Generations(ctx, r.cluster, r.layout, r.self.Name))
}
