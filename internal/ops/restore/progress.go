package restore

import (
	"cmp"
	"errors"
	"io/fs"
	"time"

	"github.com/hactl/hactl/internal/backup/checkpoint"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/etcdcluster/etcdrestore"
	"github.com/hactl/hactl/internal/ops/journal"
	"github.com/hactl/hactl/internal/ops/local"
)

// progress says how far a restore has come on this machine.
type progress struct {
	journal.RestoreRecord
	began    time.Time // of the run that was interrupted
	step     string    // at which it was; empty: none was
	restored bool      // this machine is in the restored cluster, so its data and keys stay
	repeated bool      // an earlier command had completed the restore
}

// readInterrupted returns the restore that was interrupted; the zero value if the last command was no such restore.
func readInterrupted(l layout.Layout) (progress, error) {
	last, err := journal.Read(l)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return progress{}, err
	}
	if last.Command != journal.CommandRestore || last.InterruptedAt() == "" {
		return progress{}, nil
	}
	p := progress{began: last.Began, step: last.InterruptedAt(), repeated: last.Repeated}
	if last.Restore != nil {
		p.RestoreRecord = *last.Restore
	}
	change, _ := checkpoint.Pending(l) // up to 0.4.0, only this shows that an earlier run came further
	cameFurther := change.Stage == checkpoint.Restoring && change.Backup == p.Backup
	p.Changed = p.Changed || !p.checking() || cameFurther
	return p, nil
}

// readProgress returns the restore of backup that continues or begins now. With again, a new one also replaces a
// cluster that was restored from that backup.
func readProgress(l layout.Layout, backup string, again bool) (progress, error) {
	p, err := readInterrupted(l)
	if err != nil {
		return p, err
	}
	own, err := local.Generation(l)
	if err != nil {
		return p, err
	}
	if p.Backup != backup {
		p = progress{RestoreRecord: journal.RestoreRecord{Backup: backup}}
		if again || !p.created(own) {
			p.Replaces = own.ClusterID
		}
	}
	p.restored = p.created(own) && !etcdrestore.HalfExchanged(l.State(), l.EtcdData())
	completed := p.step == "" || p.repeated
	p.repeated = p.restored && completed
	return p, nil
}

// created reports whether the generation g began with this restore.
func (p progress) created(g etcddata.Generation) bool {
	return g.Cause == etcddata.Restoring && g.From == p.Backup && g.ClusterID != p.Replaces
}

// checking reports whether the last run was interrupted in the steps that change nothing.
func (p progress) checking() bool { return p.step == journal.StepPreflight || p.step == stepBackup }

// withRecoveryHint adds to the error of a restore how to continue, and how to go back. interrupted: a signal
// has ended it.
func withRecoveryHint(l layout.Layout, interrupted bool, err error) error {
	if err == nil {
		return nil
	}
	last, _ := readInterrupted(l) // an unreadable journal ends a restore before its first step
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
			back = "hactl reset --wipe-voter"
		}
		return exitcode.Errorf(code, "%w\nthe restore is unfinished, and this machine does not serve", err).WithHint("to continue: %s. To go back: %s", hint, back)
	case !interrupted:
		return err
	case last.step == journal.StepStart, last.step == journal.StepServe, last.step == journal.StepNode:
		return exitcode.Errorf(code, "%w\nthis machine is in the restored cluster, whose services are starting", err).
			WithHint("to continue: hactl status, or %s. To go back: hactl restore --undo on every master", hint)
	}
	return exitcode.Errorf(code, "%w\nthe restore was interrupted before it changed anything here", err).WithHint("%s", hint)
}
