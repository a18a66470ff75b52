package restore

import (
	"cmp"
	"errors"
	"io/fs"
	"slices"

	"github.com/hactl/hactl/internal/backup/checkpoint"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/etcdcluster/etcdrestore"
	"github.com/hactl/hactl/internal/ops/journal"
	"github.com/hactl/hactl/internal/ops/local"
)

// This file reads from a machine's disk how far a restore has come.

// recordFor returns the record of the restore that begins or continues after the command last.
func recordFor(last journal.Record, backup string, again bool, l layout.Layout) (journal.RestoreRecord, error) {
	if leftUnfinished(last, backup) {
		return *last.Restore, nil
	}
	r := journal.RestoreRecord{Backup: backup}
	g, err := local.Generation(l)
	if err == nil && (again || !restoredFrom(g, backup)) {
		r.Replaces = g.ClusterID
	}
	return r, err
}

// leftUnfinished reports whether the command last was a restore of backup that was interrupted.
func leftUnfinished(last journal.Record, backup string) bool {
	return last.Command == journal.CommandRestore && last.InterruptedAt() != "" && last.Restore != nil && last.Restore.Backup == backup
}

func restoredFrom(g etcddata.Generation, backup string) bool {
	return g.Cause == etcddata.Restoring && g.From == backup
}

// created reports whether the generation g began with the restore r.
func created(r journal.RestoreRecord, g etcddata.Generation) bool {
	return restoredFrom(g, r.Backup) && g.ClusterID != r.Replaces
}

// isDone reports whether this machine is in the cluster that the restore r created.
func isDone(r journal.RestoreRecord, l layout.Layout) (bool, error) {
	g, err := local.Generation(l)
	return created(r, g) && !etcdrestore.HalfExchanged(l.State(), l.EtcdData()), err
}

// alreadyRestored reports whether this machine is in the cluster restored from backup. Then the same
// command only makes sure that everything runs.
func alreadyRestored(l layout.Layout, backup string, again bool) (bool, error) {
	last, err := journal.Read(l)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return false, err
	}
	r, err := recordFor(last, backup, again, l)
	if err != nil {
		return false, err
	}
	return isDone(r, l)
}

// interruptedAt reports whether the last command was a restore that ended at one of these steps.
func interruptedAt(l layout.Layout, names ...string) bool {
	last, err := journal.Read(l)
	return err == nil && last.Command == journal.CommandRestore && slices.Contains(names, last.InterruptedAt())
}

// withRecoveryHint adds to the error of a restore how to continue, and how to go back. interrupted: a signal
// has ended it.
func withRecoveryHint(l layout.Layout, interrupted bool, err error) error {
	if err == nil {
		return nil
	}
	change, pending := checkpoint.Pending(l)
	hint := "the same command again"
	if !interrupted {
		hint = cmp.Or(exitcode.HintOf(err), hint)
	}
	code := exitcode.Of(err)
	switch {
	case pending && change.Stage == checkpoint.Restoring:
		back := "hactl restore --undo, on every master where it has begun"
		if change.Back == "" {
			back = "hactl reset --force"
		}
		return exitcode.Errorf(code, "%w\nthe restore is unfinished, and this machine does not serve", err).WithHint("to continue: %s. To go back: %s", hint, back)
	case !interrupted:
		return err
	case interruptedAt(l, journal.StepStart, journal.StepServe, journal.StepNode):
		return exitcode.Errorf(code, "%w\nthis machine is in the restored cluster, whose services are starting", err).
			WithHint("to continue: hactl status, or %s. To go back: hactl restore --undo on every master", hint)
	}
	return exitcode.Errorf(code, "%w\nthe restore was interrupted before it changed anything here", err).WithHint("%s", hint)
}
