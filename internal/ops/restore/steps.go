package restore

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/hactl/hactl/internal/backup/checkpoint"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/etcdcluster/etcdrestore"
	"github.com/hactl/hactl/internal/ops/backups"
	"github.com/hactl/hactl/internal/ops/converge"
	"github.com/hactl/hactl/internal/ops/journal"
	"github.com/hactl/hactl/internal/ops/local"
	"github.com/hactl/hactl/internal/ops/membership"
	"github.com/hactl/hactl/internal/ops/steps"
	"github.com/hactl/hactl/internal/ops/upgrade"
)

// The steps that only a restore has. The journal records them by these names.
const (
	stepBackup  = "backup"  // read and test the whole backup
	stepQuiet   = "quiet"   // stop the old cluster's services, and disable them
	stepUpgrade = "upgrade" // pause an upgrade that was in progress in the backup
)

// steps lists the steps of a restore. Every run takes all of them, also after an interruption.
func (o *online) steps() []steps.Step {
	m := o.master
	return slices.Concat(
		[]steps.Step{
			{Name: journal.StepPreflight, Do: o.preflight},
			{Name: stepBackup, Do: o.untilRestored(o.readBackup, steps.Skip)},
			{Name: stepQuiet, Do: o.untilRestored(o.stopOldCluster, steps.Skip)}, // the first change
			{Name: journal.StepConfig, Do: o.replaceConfig},
			{Name: journal.StepMeet, Do: m.Meet},
			{Name: journal.StepSecrets, Do: o.untilRestored(o.installKeys, steps.Skip)},
		},
		m.InstallSteps(),
		[]steps.Step{
			{Name: journal.StepIntent, Do: o.untilRestored(o.createOrJoin, o.resume)}, // replaces the data once all have met
			{Name: journal.StepEtcd, Do: m.StartMember},
			{Name: journal.StepVote, Do: o.awaitVoter},
			{Name: stepUpgrade, Do: o.tryPauseUpgrade},
		},
		m.StartSteps(),
	)
}

// untilRestored returns do, or afterwards if an earlier run has brought this machine into the restored cluster.
func (o *online) untilRestored(do, afterwards steps.Func) steps.Func {
	if o.progress.restored {
		return afterwards
	}
	return do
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
	if o.progress.restored {
		return "this machine is already in the restored cluster", nil
	}
	o.master.StartOver(o.src.Secrets.Fingerprint())
	return note, o.refuseOldMembers(ctx)
}

// readBackup runs on every machine: any of them may be the one that creates the cluster, and none
// should be stopped for a useless backup.
func (o *online) readBackup(ctx context.Context) (_ string, err error) {
	if o.prepared, err = o.prepare(ctx); err != nil {
		return "", err
	}
	return fmt.Sprintf("%s is intact: revision %d", o.src.ID, o.prepared.Revision), nil
}

// stopOldCluster is the first step that changes the machine, so it saves what an undo needs.
func (o *online) stopOldCluster(ctx context.Context) (string, error) {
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
	return "the cluster's keys are in place", o.install()
}

// createOrJoin makes this machine a member of the restored cluster: the first one, or one that joins.
// Only now is its old data moved aside.
func (o *online) createOrJoin(ctx context.Context) (string, error) {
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

// resume keeps the member that this machine has in the restored cluster.
func (o *online) resume(ctx context.Context) (string, error) {
	own, err := local.ReadState(o.layout, o.master.Cluster)
	if err != nil {
		return "", err
	}
	return o.master.Resume(ctx, own)
}

// awaitVoter also records that the user has the recovery key, if the backup was opened with a copy of it. The backup
// may be older than that copy.
func (o *online) awaitVoter(ctx context.Context) (string, error) {
	note, err := o.master.AwaitVoter(ctx)
	if err == nil && !o.progress.repeated && o.src.openedWithCopy(o.layout) {
		_ = backups.NoteKeySaved(ctx, o.layout) // at worst, hactl status asks for the key once more
	}
	return note, err
}

// tryPauseUpgrade only warns if it fails, since an upgrade must not hold up a restore.
func (o *online) tryPauseUpgrade(ctx context.Context) (string, error) {
	if err := o.pauseUpgrade(ctx); err != nil {
		o.say("could not see whether the backup has an unfinished upgrade; hactl upgrade status shows that: %v", err)
	}
	return "", nil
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
	return store.SavePause(ctx)
}
