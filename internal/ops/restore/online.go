package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/hactl/hactl/internal/api"
	"github.com/hactl/hactl/internal/backup/checkpoint"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/etcdcluster/etcdrestore"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/mesh/rendezvous"
	"github.com/hactl/hactl/internal/ops/backups"
	"github.com/hactl/hactl/internal/ops/converge"
	"github.com/hactl/hactl/internal/ops/journal"
	"github.com/hactl/hactl/internal/ops/local"
	"github.com/hactl/hactl/internal/ops/membership"
	"github.com/hactl/hactl/internal/ops/steps"
	"github.com/hactl/hactl/internal/ops/upgrade"
	"github.com/hactl/hactl/internal/pki"
)

// The steps that only a restore has. The journal records them by these names.
const (
	StepBackup  = "backup"  // read and test the whole backup
	StepQuiet   = "quiet"   // stop the old cluster's services, and disable them
	StepUpgrade = "upgrade" // pause an upgrade that was in progress in the backup
)

// Steps lists the names of an online restore's steps in order.
func Steps() []string {
	o := (&run{src: &Source{}}).newOnline()
	return steps.Names(slices.Concat(o.checks(), o.changes(), o.goal()(o.master.Master)))
}

// checks are the steps before the old cluster is touched.
func (o *online) checks() []steps.Step {
	return []steps.Step{
		{Name: journal.StepPreflight, Do: o.preflight},
		{Name: StepBackup, Do: o.readBackup},
	}
}

// changes are the steps that stop the old cluster, and give this machine the configuration and the backup's keys.
func (o *online) changes() []steps.Step {
	return []steps.Step{
		{Name: StepQuiet, Do: o.stopOldCluster},
		{Name: journal.StepConfig, Do: o.replaceConfig},
		{Name: journal.StepMeet, Do: o.master.Meet},
		{Name: journal.StepSecrets, Do: o.installKeys},
	}
}

// goal is a master that serves the restored cluster. The old data is only moved aside once all machines have met.
func (o *online) goal() converge.Goal {
	return o.master.Goal(o.createOrJoin, steps.Step{Name: StepUpgrade, Do: func(ctx context.Context) (string, error) {
		if err := o.pauseUpgrade(ctx); err != nil {
			o.say("could not see whether the backup has an unfinished upgrade; hactl upgrade status shows that: %v", err)
		}
		return "", nil
	}})
}

// pauseUpgrade tells the user of an upgrade that was in progress in the backup. upgrade.Store returns it as paused.
// That is written down before the agent starts, for masters with an older release.
func (o *online) pauseUpgrade(ctx context.Context) error {
	client, err := o.master.EtcdClient()
	if err != nil {
		return err
	}
	store := upgrade.Store{Client: client}
	defer store.Close()
	r, err := store.Read(ctx)
	if errors.Is(err, upgrade.ErrNone) {
		return nil
	}
	if err != nil || !r.UnderWay() || r.Paused == nil {
		return err
	}
	o.say("the %s of %s to %s is unfinished, and paused: see hactl upgrade status", r.Kind().Noun(), r.Of(), plain.Text(r.To))
	_, err = store.Change(ctx, func(*upgrade.Record) error { return nil })
	return err
}

// online is a restore on a running machine, while its steps run.
type online struct {
	*run
	master   *membership.Candidate
	record   journal.RestoreRecord
	done     bool                  // this machine is already in the restored cluster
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
	if err := o.begin(last); err != nil {
		return err
	}
	err = o.master.RunSteps(ctx, o.checks())
	if errors.Is(err, errDeclined) {
		return cmp.Or(o.master.Journal.Revert(last), err)
	}
	if err != nil {
		return err
	}
	if r.Timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, r.Timeout)
		defer cancel()
	}
	if err := o.master.RunSteps(ctx, o.changes()); err != nil {
		return err
	}
	if err := o.master.Converge(ctx, o.goal()); err != nil {
		return err
	}
	r.result.Start = &o.master.Result
	return o.master.Finish()
}

// confirmOnline prints the plan and asks, unless the machine is already in the restored cluster.
func (r *run) confirmOnline(ctx context.Context) error {
	done, err := alreadyRestored(r.layout, r.src.ID, r.Again)
	if err != nil {
		return err
	}
	if done {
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

// begin records in the journal which restore this is: a new one, or one that was interrupted.
func (o *online) begin(last journal.Record) (err error) {
	if o.record, err = recordFor(last, o.src.ID, o.Again, o.layout); err != nil {
		return err
	}
	o.record.Asked, o.record.Moment = o.src.from.asked(), o.src.fixed
	if o.done, err = isDone(o.record, o.layout); err != nil {
		return err
	}
	o.result.Unchanged = o.done && (!leftUnfinished(last, o.src.ID) || last.Repeated)
	o.master.Journal.Restore, o.master.Journal.Repeated = &o.record, o.result.Unchanged
	return nil
}

// preflight adds to the checks of every master that no old member runs elsewhere.
func (o *online) preflight(ctx context.Context) (string, error) {
	if err := o.master.Look(ctx); err != nil {
		return "", err
	}
	note, err := o.master.Preflight(ctx)
	if err != nil {
		return "", err
	}
	if o.done {
		return "this machine is already in the restored cluster", nil
	}
	o.master.StartOver(o.src.Secrets.Fingerprint())
	return note, o.refuseOldMembers(ctx)
}

// readBackup runs on every machine: any of them may be the one that creates the cluster, and none
// should be stopped for a useless backup.
func (o *online) readBackup(ctx context.Context) (_ string, err error) {
	if o.done {
		return "", nil
	}
	if o.prepared, err = o.prepare(ctx); err != nil {
		return "", err
	}
	return fmt.Sprintf("%s is intact: revision %d", o.src.ID, o.prepared.Revision), nil
}

// stopOldCluster is the first step that changes the machine, so it saves what an undo needs.
func (o *online) stopOldCluster(ctx context.Context) (string, error) {
	if o.done {
		return "", nil
	}
	own, err := local.Generation(o.layout)
	if err != nil {
		return "", err
	}
	if err := checkpoint.Begin(o.layout, own.ClusterID, o.src.ID); err != nil {
		return "", err
	}
	return converge.Quiesce(ctx, o.Machine)
}

// replaceConfig installs the configuration, and keeps a copy of the previous one.
func (o *online) replaceConfig(ctx context.Context) (string, error) {
	aside, err := keepConfig(o.layout, o.configFile)
	if err != nil {
		return "", err
	}
	note, err := o.master.InstallConfig(ctx)
	if aside != "" {
		note += "; the previous one is kept as " + aside
	}
	return note, err
}

func (o *online) installKeys(context.Context) (string, error) {
	if o.done {
		return "", nil
	}
	return "the cluster's keys are in place", o.install()
}

// createOrJoin makes this machine a member of the restored cluster: the first one, or one that joins.
// Only now is its old data moved aside.
func (o *online) createOrJoin(ctx context.Context) (string, error) {
	if o.done {
		own, err := local.ReadState(o.layout, o.master.Cluster)
		if err != nil {
			return "", err
		}
		return o.master.Resume(ctx, own)
	}
	o.master.Terms.Absent = o.restoredMaster
	switch n, err := o.master.Agree(ctx); {
	case err != nil:
		return "", err
	case n.Do == membership.Join:
		return o.join(ctx)
	case n.Do != membership.Create:
		return "", fmt.Errorf("this machine restores a backup, but was told to %s", n.Do)
	}
	if err := errors.Join(o.refuseOldMembers(ctx), o.refuseExcluded(ctx)); err != nil {
		return "", err
	}
	if err := o.replaceData(o.prepared); err != nil {
		return "", err
	}
	o.master.Created()
	return "this machine creates the restored cluster" + asideNote(o.result.Etcd.Aside), nil
}

// join joins the cluster that another machine has restored. Until that responds, this machine keeps
// its old data, so that the user can still cancel.
func (o *online) join(ctx context.Context) (string, error) {
	if err := o.prepared.Discard(); err != nil { // the others have the same data, or newer
		return "", err
	}
	if err := o.master.AwaitCluster(ctx); err != nil {
		return "", err
	}
	member, err := o.member()
	if err != nil {
		return "", err
	}
	if o.result.Etcd.Aside, err = etcdrestore.MoveDataAside(member); err != nil {
		return "", err
	}
	note, err := o.master.Rejoin(ctx)
	return note + asideNote(o.result.Etcd.Aside), err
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
	return created(o.record, g) ||
		g.Cause == etcddata.Restoring && g.ClusterID == o.src.Manifest.EtcdID && g.ClusterID != o.record.Replaces
}

// otherGenerations asks the other masters which cluster they are in.
func (r *run) otherGenerations(ctx context.Context) []etcddata.Generation {
	if r.generations != nil {
		return r.generations(ctx)
	}
	return etcddata.GenerationsIn(api.Generations(ctx, r.cluster, r.layout, r.self.Name))
}
