package restore

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/backup/checkpoint"
	"github.com/hactl/hactl/internal/backup/job"
	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcdconf"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/etcdcluster/etcdrestore"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/ops/converge"
	"github.com/hactl/hactl/internal/ops/journal"
	"github.com/hactl/hactl/internal/ops/local"
	"github.com/hactl/hactl/internal/ops/steps"
)

// Undo returns this machine to its state before the last restore, finished or not: it stops the
// services, and puts back etcd's data together with the keys and the configuration that belong to it.
// It does not use o.From. If it is interrupted, running it again completes it.
func Undo(ctx context.Context, o Options) error {
	return unlessDeclined(newSession(o).undo(ctx, ""))
}

// PutBack is Undo for a stopped master and the old data in aside. aside may also be keys or a
// configuration that a restore has moved aside: then only those are put back.
func PutBack(ctx context.Context, o Options, aside string) error {
	s, aside := newSession(o), filepath.Clean(aside)
	switch {
	case strings.HasPrefix(aside, s.layout.PKI()+asideMark):
		return unlessDeclined(s.putBackFiles(aside, "the keys", s.putKeysBack))
	case strings.HasPrefix(aside, s.layout.ConfigFile()+asideMark):
		return unlessDeclined(s.putBackFiles(aside, "the configuration", putConfigBack))
	}
	return unlessDeclined(s.undo(ctx, aside))
}

func unlessDeclined(err error) error {
	if errors.Is(err, errDeclined) {
		return nil
	}
	return err
}

// undo returns to the old data in aside or, if that is empty, to the data from before the last restore.
func (s session) undo(ctx context.Context, aside string) error {
	u, err := planUndo(s.layout, aside)
	switch {
	case errors.Is(err, errUndone):
		change, _ := checkpoint.Pending(s.layout)
		s.say("%v; nothing was changed. If it does not run yet: %s", err, s.startAfterUndo(change.Stage == checkpoint.Undone))
		s.listAside()
		return nil
	case errors.Is(err, fs.ErrNotExist):
		s.listAside()
		return exitcode.Errorf(exitcode.Usage, "put back: %w", err).
			WithHint("hactl restore --undo, or one of: ls -d %[1]s.before-restore-* %[1]s.replaced-* %[1]s/etcd.*", s.layout.EtcdData())
	case err != nil:
		return err
	}
	s.announceUndo(u)
	if s.Machine.DryRun {
		s.say("dry run: nothing was changed")
		return nil
	}
	if err := s.confirm("Return this master to its state before the restore?"); err != nil {
		return err
	}
	needsBootstrap, err := s.applyUndo(ctx, u, aside == "" && !s.Machine.Offline)
	if err != nil && exitcode.Of(err) != exitcode.Refused {
		return exitcode.Errorf(exitcode.Of(err), "%w", err).WithHint("the same command again completes it")
	}
	if err != nil {
		return err
	}
	if cluster, err := config.Load(s.layout); err != nil || len(cluster.Masters) > 1 {
		s.say("Do this on all masters before you start any: one that still has the restored data keeps the others out")
	}
	s.say("This master is as it was before the restore. Next: %s", s.startAfterUndo(needsBootstrap))
	return nil
}

// applyUndo puts everything back. With stop it first stops and disables the services; without, it
// refuses while the member runs. needsBootstrap: starting the units is not enough afterwards, because
// they are disabled, or were written for another configuration.
func (s session) applyUndo(ctx context.Context, u *undoPlan, stop bool) (needsBootstrap bool, err error) {
	l := s.layout
	if err := s.settleKeys(); err != nil {
		return false, err
	}
	unlock, err := steps.Lock(l.State())
	if err != nil {
		return false, err
	}
	defer unlock()
	if own, err := local.Generation(l); err != nil || own.ClusterID != u.current { // the keys would no longer fit the data
		return false, cmp.Or(err, error(errPlanOutdated))
	}
	if stop {
		if _, err := converge.Quiesce(ctx, s.Machine); err != nil {
			return false, err
		}
	}
	member := s.oldMember()
	if err := etcdrestore.CheckStopped(member, "put back"); err != nil {
		return false, err
	}
	_, pending := checkpoint.Pending(l)
	if err := checkpoint.BeginUndo(l, u.current, u.back); err != nil {
		return false, err
	}
	if err := journal.ForgetMoment(l); err != nil {
		return false, err
	}
	if err := s.putBackAll(u, member); err != nil {
		return false, err
	}
	configReturns := u.files != nil && u.files.Config
	unitsAffected := stop || pending || configReturns
	needsBootstrap = unitsAffected && !s.Machine.Offline
	if needsBootstrap {
		err = checkpoint.AwaitStart(l)
	} else {
		err = checkpoint.Finish(l)
	}
	if err != nil || u.files == nil {
		return needsBootstrap, err
	}
	return needsBootstrap, checkpoint.Drop(l, u.back)
}

// oldMember describes this machine's member without its configuration, which may be about to change.
func (s session) oldMember() etcdconf.Config {
	l := s.layout
	return etcdconf.Config{Name: cmp.Or(s.Machine.Name, "this master"), StateDir: l.State(), DataDir: l.EtcdData(), Commands: l.Commands()}
}

var errPlanOutdated = exitcode.Errorf(exitcode.Refused, "another command has replaced this machine's data in the meantime").WithHint("the same command again")

// putBackAll puts back the files, then the data.
func (s session) putBackAll(u *undoPlan, member etcdconf.Config) (err error) {
	if u.files != nil {
		if u.files, err = checkpoint.Open(s.layout, u.back); err != nil { // the agent may have renewed files since the plan
			return err
		}
		later, _ := job.ReadRecoveryKey(s.layout) // an unfinished restore may have left none
		if err := u.files.PutBack(); err != nil {
			return err
		}
		if err := keepLaterKeys(s.layout, later); err != nil {
			return err
		}
		replaced := u.files.Keys || u.files.Config
		if replaced && u.current != u.back && u.current != "" {
			s.say("the restored keys and configuration are kept in %s", checkpoint.Dir(s.layout, u.current))
		}
	}
	if u.data == nil {
		return nil
	}
	if err := etcddata.NoteRewind(member.StateDir, u.back); err != nil {
		return err
	}
	kept, err := etcdrestore.PutBack(member, u.data.Dir)
	if kept != "" && err == nil {
		s.say("the restored data is kept in %s", kept)
	}
	return err
}

// announceUndo says what will be put back.
func (s session) announceUndo(u *undoPlan) {
	if u.data == nil {
		s.say("etcd's data stays: the restore has not replaced it")
	} else {
		s.say("etcd's data comes back from %s (%s): what was written since the restore is moved aside", u.data.Dir, u.data)
		s.say("CronJobs that have fired since then fire once more, and Jobs that had not finished may run again")
		s.say("If a database has failed over since then, its former primary is promoted again, which can lose commits")
	}
	if u.files == nil {
		if more := filesAside(s.layout); len(more) > 0 {
			s.say("Nothing records which keys belong to this data. "+
				"If the restore replaced them, also run hactl restore%s --put-back, before you start, with each of %s",
				s.layout.RootFlag(), strings.Join(more, ", "))
		}
		return
	}
	if u.files.Keys {
		s.say("the keys and certificates from before the restore come back")
	}
	if u.files.Config {
		s.say("the configuration from before the restore comes back")
	}
}

func (s session) startAfterUndo(needsBootstrap bool) string {
	needsBump := !s.Machine.Offline && etcddata.Rewound(s.layout.State()) // bootstrap also bumps the revision
	if needsBootstrap || needsBump {
		return "hactl bootstrap, on all masters at the same time"
	}
	return s.StartHint
}

// listAside lists etcd's old data on this machine.
func (s session) listAside() {
	all := etcdrestore.ListAside(s.layout.EtcdData())
	if len(all) > 0 {
		s.say("Old data, for --put-back, the newest first:")
	}
	for _, old := range all {
		s.say("  %s: %s", old.Dir, old)
	}
}

// filesAside returns the keys and configurations that restores have moved aside, the newest first.
func filesAside(l layout.Layout) []string {
	keys, _ := filepath.Glob(master.SecretsAsidePattern(l))
	files, _ := filepath.Glob(l.ConfigFile() + asideMark + "*")
	slices.Reverse(keys)
	slices.Reverse(files)
	return append(keys, files...)
}

// putBackFiles puts back the keys or the configuration alone. do returns where it keeps the present ones.
func (s session) putBackFiles(aside, what string, do func(layout.Layout, string) (string, error)) error {
	if _, err := os.Stat(aside); err != nil {
		return exitcode.Errorf(exitcode.Usage, "put back: %w", err).WithHint("ls -d %s* %s*", s.layout.PKI()+asideMark, s.layout.ConfigFile()+asideMark)
	}
	if s.Machine.DryRun {
		s.say("%s would become %s of this machine again; nothing was changed", aside, what)
		return nil
	}
	if err := s.confirm("Put back %s from before the restore?", what); err != nil {
		return err
	}
	unlock, err := steps.Lock(s.layout.State())
	if err != nil {
		return err
	}
	defer unlock()
	kept, err := do(s.layout, aside)
	if err == nil {
		s.say("%s from before the restore: put back; what was here is kept in %s", what, kept)
	}
	return err
}

// putKeysBack refuses while the member runs: it would load certificates that its peers do not trust.
func (s session) putKeysBack(l layout.Layout, aside string) (string, error) {
	if err := etcdrestore.CheckStopped(s.oldMember(), "put back"); err != nil {
		return "", err
	}
	return master.PutSecretsBack(l, aside)
}

func putConfigBack(l layout.Layout, aside string) (string, error) {
	text, err := os.ReadFile(aside)
	if err != nil {
		return "", err
	}
	kept, err := keepConfig(l, aside)
	if err != nil {
		return "", err
	}
	return kept, atomicfile.Write(l.ConfigFile(), text, 0o644)
}
