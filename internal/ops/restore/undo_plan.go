package restore

import (
	"errors"
	"io/fs"
	"slices"
	"time"

	"github.com/hactl/hactl/internal/backup/checkpoint"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/etcdcluster/etcdrestore"
	"github.com/hactl/hactl/internal/ops/local"
)

// errUndone is returned by planUndo if the last restore has been undone already.
var errUndone = errors.New("the last restore has already been undone on this machine")

// undoPlan says what returns a machine to its state before a restore or a recovery: etcd's data together with the
// keys and the configuration that belong to it.
type undoPlan struct {
	data *etcdrestore.Aside // nil: the restore has not moved it
	// files is nil if there is no copy: after a recovery, or a restore by an older release.
	files *checkpoint.Checkpoint

	layout        layout.Layout
	current, back string // IDs of etcd clusters
}

// planUndo finds what returns this machine to the old data in dir or, if dir is empty, undoes the
// last restore. It changes nothing. It returns fs.ErrNotExist if dir has no old data.
func planUndo(l layout.Layout, dir string) (*undoPlan, error) {
	own, err := local.Generation(l)
	if err != nil {
		return nil, err
	}
	u := &undoPlan{layout: l, current: own.ClusterID}
	change, pending := checkpoint.Pending(l)
	switch {
	case dir != "":
		old, err := etcdrestore.ReadAside(dir)
		if err != nil {
			return nil, err
		}
		u.data, u.back = &old, old.ClusterID()
	case !pending:
		err = u.findFinished(own)
	case change.Stage == checkpoint.Undone:
		err = errUndone
	default:
		err = u.findUnfinished(change.Back)
	}
	if err != nil {
		return nil, err
	}
	midRestore := pending && change.Stage != checkpoint.Undone
	if u.back == u.current && !midRestore {
		return u, nil // earlier data of the same cluster, to which today's keys belong
	}
	if u.files, err = checkpoint.Open(l, u.back); errors.Is(err, fs.ErrNotExist) {
		return u, nil
	}
	return u, err
}

var errNothingToUndo = exitcode.Errorf(exitcode.Refused, "this machine has no data from before a restore").
	WithHint("nothing, if no restore has run here; if one made this empty machine a master, hactl reset --wipe-voter empties it again")

// undoWithin is how long a finished restore can be undone without naming the old data. Users type
// the command on every master, also on those that their restore never reached.
const undoWithin = 24 * time.Hour

// findFinished finds the data of the cluster that this machine left last.
func (u *undoPlan) findFinished(own etcddata.Generation) error {
	last, _ := readInterrupted(u.layout) // a damaged journal must not prevent an undo
	for _, old := range etcdrestore.ListAside(u.layout.EtcdData()) {
		switch {
		case old.ClusterID() == own.ClusterID:
			continue // its member was replaced
		case old.ClusterID() == own.Continues:
			own = old.Generation() // only the revision was bumped
			continue
		case old.Follows(own.ClusterID):
			return errUndone
		case !slices.Contains(own.Ancestors, old.ClusterID()):
			return exitcode.Errorf(exitcode.Refused, "the data that was moved aside last (%s) is not from before this cluster's restore", old).
				WithHint("if you want it: systemctl stop hactl.target; hactl restore --put-back %s", old.Dir)
		case time.Since(own.Began) > undoWithin || last.checking():
			return exitcode.Errorf(exitcode.Refused, "the last restore that changed this machine is that of %s, which may not be the one that you mean",
				own.Began.Format(time.RFC3339)).
				WithHint("to undo that one: systemctl stop hactl.target; hactl restore --put-back %s", old.Dir)
		}
		u.data, u.back = &old, old.ClusterID()
		return nil
	}
	return errNothingToUndo
}

// findUnfinished finds the data of the cluster back, which may still be in place.
func (u *undoPlan) findUnfinished(back string) error {
	u.back = back
	if back == "" {
		return errNothingToUndo
	}
	same := u.current == back
	if state, _ := etcddata.InspectData(u.layout.State(), u.layout.EtcdData()); same && state != etcddata.DataLost {
		return nil
	}
	for _, old := range etcdrestore.ListAside(u.layout.EtcdData()) {
		if usable := !same || !old.Replaced(); old.ClusterID() == back && usable {
			u.data = &old
			return nil
		}
	}
	if same {
		return nil // it was lost before the restore
	}
	return errNothingToUndo
}
