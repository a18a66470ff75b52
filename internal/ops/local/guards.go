package local

import (
	"errors"
	"io/fs"

	"github.com/hactl/hactl/internal/backup/checkpoint"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/ondisk"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/mesh/rendezvous"
)

// RefuseDuringAdoption is for commands after which an adoption could not be undone, or not be finished.
func RefuseDuringAdoption(l layout.Layout) error {
	if !ondisk.Exists(l.AdoptionFile()) {
		return nil // whoever may not look can change nothing either
	}
	return exitcode.Errorf(exitcode.Refused, "an adoption is under way, and needs the masters and their versions to stay as they are").
		WithHint("first hactl adopt commit, or hactl adopt undo")
}

// RefuseMixedState refuses to start a master's old data with the keys that an unfinished restore has
// installed, and to start in the middle of an undo.
func RefuseMixedState(l layout.Layout) error {
	change, pending := checkpoint.Pending(l)
	if !pending || change.Stage == checkpoint.Undone {
		return nil
	}
	if change.Stage == checkpoint.Undoing {
		return exitcode.Errorf(exitcode.Refused, "hactl restore --undo was interrupted on this machine").WithHint("hactl restore --undo")
	}
	own, err := Generation(l)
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
	return exitcode.Errorf(exitcode.Refused, "the unfinished restore of %s has replaced the keys that this machine's data needs", change.Backup).
		WithHint("to continue, the same hactl restore again; to go back, hactl restore --undo")
}

// CheckMaster refuses if this machine is not a master any more. Otherwise an upgrade that waited for
// hactl leave or reset to end would start the machine's programs again.
func CheckMaster(l layout.Layout, cluster *config.Cluster) error {
	own, err := ReadState(l, cluster)
	if err == nil && own.Phase != rendezvous.Member {
		err = exitcode.Errorf(exitcode.Refused, "this machine has left its cluster, or was reset")
	}
	return err
}
