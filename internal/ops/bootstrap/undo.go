package bootstrap

import (
	"context"
	"errors"
	"io/fs"
	"slices"
	"time"

	"github.com/hactl/hactl/internal/backup/checkpoint"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcdconf"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/etcdcluster/etcdrestore"
	"github.com/hactl/hactl/internal/ops/steps"
	"github.com/hactl/hactl/internal/units"
)

// ErrUndone is returned by PlanUndo if the last restore has been undone already.
var ErrUndone = errors.New("the last restore has already been undone on this machine")

// Undo returns a machine to its state before a restore or a recovery: etcd's data together with the
// keys and the configuration that belong to it.
type Undo struct {
	Data *etcdrestore.Aside // nil: the restore has not moved it
	// Files is nil if there is no copy: after a recovery, or a restore by an older release.
	Files *checkpoint.Checkpoint

	layout        layout.Layout
	current, back string // IDs of etcd clusters
}

// PlanUndo finds what returns this machine to the old data in dir or, if dir is empty, undoes the
// last restore. It changes nothing. It returns fs.ErrNotExist if dir has no old data.
func PlanUndo(l layout.Layout, dir string) (*Undo, error) {
	own, err := ownGeneration(l)
	if err != nil {
		return nil, err
	}
	u := &Undo{layout: l, current: own.ClusterID}
	change, pending := checkpoint.Pending(l)
	switch {
	case dir != "":
		old, err := etcdrestore.ReadAside(dir)
		if err != nil {
			return nil, err
		}
		u.Data, u.back = &old, old.ClusterID()
	case !pending:
		err = u.findFinished(own.Generation)
	case change.Stage == checkpoint.Undone:
		err = ErrUndone
	default:
		err = u.findUnfinished(change.Back)
	}
	if err != nil {
		return nil, err
	}
	if u.back == u.current && (!pending || change.Stage == checkpoint.Undone) {
		return u, nil // earlier data of the same cluster, to which today's keys belong
	}
	if u.Files, err = checkpoint.Open(l, u.back); errors.Is(err, fs.ErrNotExist) {
		return u, nil
	}
	return u, err
}

var errNothingToUndo = exitcode.Errorf(exitcode.Refused, "this machine has no data from before a restore").
	WithHint("nothing, if no restore has run here; if one made this empty machine a master, hactl reset --force empties it again")

// undoWithin is for how long a finished restore is undone without naming the old data. Users type
// the command on every master, also on those that their restore never reached.
const undoWithin = 24 * time.Hour

// findFinished finds the data of the cluster that this machine left last.
func (u *Undo) findFinished(own etcddata.Generation) error {
	for _, old := range etcdrestore.ListAside(u.layout.EtcdData()) {
		switch {
		case old.ClusterID() == own.ClusterID:
			continue // its member was replaced
		case old.Follows(own.ClusterID):
			return ErrUndone
		case !slices.Contains(own.Ancestors, old.ClusterID()):
			return exitcode.Errorf(exitcode.Refused, "the data that were put aside last (%s) are not from before this cluster's restore", old).
				WithHint("if you want them: systemctl stop hactl.target; hactl restore --put-back %s", old.Dir)
		case time.Since(own.Began) > undoWithin || cutBeforeAnyChange(u.layout):
			return exitcode.Errorf(exitcode.Refused, "the last restore that changed this machine is that of %s, which may not be the one that you mean", own.Began.Format(time.RFC3339)).
				WithHint("to undo that one: systemctl stop hactl.target; hactl restore --put-back %s", old.Dir)
		}
		u.Data, u.back = &old, old.ClusterID()
		return nil
	}
	return errNothingToUndo
}

// findUnfinished finds the data of the cluster back, which may still be in place.
func (u *Undo) findUnfinished(back string) error {
	if u.back = back; back == "" {
		return errNothingToUndo
	}
	same := u.current == back
	if state, _ := etcddata.InspectData(u.layout.State(), u.layout.EtcdData()); same && state != etcddata.DataLost {
		return nil
	}
	for _, old := range etcdrestore.ListAside(u.layout.EtcdData()) {
		if old.ClusterID() == back && (!same || !old.Replaced()) {
			u.Data = &old
			return nil
		}
	}
	if same {
		return nil // they were lost before the restore
	}
	return errNothingToUndo
}

// Undone is the result of an Undo.
type Undone struct {
	DataMovedTo   string // where the restored cluster's data are now; empty: it had none here
	FilesCopiedTo string // where its keys and configuration are; empty: they are not needed
	// NeedsBootstrap: starting the units is not enough, because they are disabled, or were written
	// for another configuration.
	NeedsBootstrap bool
}

// Run puts everything back on the master called name. It first stops and disables the units in
// systemd; if that is nil, it refuses while the member runs. If it is interrupted, planning and
// running it again completes it.
func (u *Undo) Run(ctx context.Context, name string, systemd units.Host) (done Undone, err error) {
	l := u.layout
	member := etcdconf.Config{Name: name, StateDir: l.State(), DataDir: l.EtcdData()}
	unlock, err := steps.Lock(l.State())
	if err != nil {
		return done, err
	}
	defer unlock()
	if systemd != nil {
		c := newCommand(Config{Layout: l, Systemd: systemd})
		if _, err := c.quiet(ctx); err != nil {
			return done, err
		}
	}
	if err := etcdrestore.CheckStopped(member, "put back"); err != nil {
		return done, err
	}
	_, pending := checkpoint.Pending(l)
	if err := checkpoint.BeginUndo(l, u.current, u.back); err != nil {
		return done, err
	}
	if u.Files != nil {
		if u.Files, err = checkpoint.Open(l, u.back); err != nil { // the agent may have renewed files since the plan
			return done, err
		}
		if err := u.Files.PutBack(); err != nil {
			return done, err
		}
		if (u.Files.Keys || u.Files.Config) && u.current != u.back && u.current != "" {
			done.FilesCopiedTo = checkpoint.Dir(l, u.current)
		}
	}
	if u.Data != nil {
		if done.DataMovedTo, err = etcdrestore.PutBack(member, u.Data.Dir); err != nil {
			return done, err
		}
	}
	if done.NeedsBootstrap = l.Root == "" && (systemd != nil || pending || u.Files != nil && u.Files.Config); done.NeedsBootstrap {
		err = checkpoint.AwaitStart(l)
	} else {
		err = checkpoint.Finish(l)
	}
	if err != nil || u.Files == nil {
		return done, err
	}
	return done, checkpoint.Drop(l, u.back)
}

// refuseMixedState refuses to start a master's old data with the keys that an unfinished restore has
// installed, and to start in the middle of an undo.
func (r *run) refuseMixedState() error {
	if r.cfg.Rejoin {
		return nil // the old data is not started
	}
	l := r.cfg.Layout
	if restore := r.cfg.Restore; restore != nil {
		if there, err := Restored(l, restore.Backup, restore.Again); err != nil || !there {
			return err // it installs the keys together with the data
		}
	}
	change, pending := checkpoint.Pending(l)
	if !pending || change.Stage == checkpoint.Undone {
		return nil
	}
	if change.Stage == checkpoint.Undoing {
		return exitcode.Errorf(exitcode.Refused, "hactl restore --undo was interrupted on this machine").WithHint("hactl restore --undo")
	}
	own, err := ownGeneration(l)
	if err != nil || own.ClusterID != change.Back || change.Back == "" {
		return err
	}
	files, err := checkpoint.Open(l, change.Back)
	if errors.Is(err, fs.ErrNotExist) {
		return nil // somebody has removed the copy
	}
	if err != nil || !files.Keys {
		return err
	}
	return exitcode.Errorf(exitcode.Refused, "the unfinished restore of %s has replaced the keys that this machine's data need", change.Backup).
		WithHint("to go on, the same hactl restore again; to go back, hactl restore --undo")
}

// WithWayOut adds to the error of a restore how to go on, and how to go back. interrupted: a signal
// has ended it.
func WithWayOut(l layout.Layout, interrupted bool, err error) error {
	if err == nil {
		return nil
	}
	change, pending := checkpoint.Pending(l)
	hint := "the same command again"
	var coded *exitcode.Error
	if errors.As(err, &coded) && coded.Hint != "" && !interrupted {
		hint = coded.Hint
	}
	code := exitcode.Of(err)
	switch {
	case pending && change.Stage == checkpoint.Restoring:
		back := "hactl restore --undo, on every master where it has begun"
		if change.Back == "" {
			back = "hactl reset --force"
		}
		return exitcode.Errorf(code, "%w\nthe restore is unfinished, and this machine does not serve", err).WithHint("to go on: %s. To go back: %s", hint, back)
	case !interrupted:
		return err
	case startsRestored(l):
		return exitcode.Errorf(code, "%w\nthis machine is in the restored cluster, whose services are starting", err).
			WithHint("to go on: hactl status, or %s. To go back: hactl restore --undo on every master", hint)
	}
	return exitcode.Errorf(code, "%w\nthe restore was interrupted before it changed anything here", err).WithHint("%s", hint)
}

// startsRestored reports whether a restore was interrupted while it waited for the services.
func startsRestored(l layout.Layout) bool { return restoreCutAt(l, StepStart, StepServe, StepNode) }

// cutBeforeAnyChange reports whether the last command was a restore that ended during its checks.
func cutBeforeAnyChange(l layout.Layout) bool { return restoreCutAt(l, StepPreflight, StepBackup) }

func restoreCutAt(l layout.Layout, steps ...string) bool {
	last, err := ReadJournal(l)
	return err == nil && last.Command == CommandRestore && slices.Contains(steps, last.InterruptedAt())
}
