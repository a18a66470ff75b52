package restore

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/hactl/hactl/internal/backup"
	"github.com/hactl/hactl/internal/backup/checkpoint"
	"github.com/hactl/hactl/internal/backup/job"
	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/ops/steps"
)

// asideMark is in the names of everything that a restore moves aside.
const asideMark = ".before-restore-"

// keysMove reports whether this machine has other keys than the backup, which must be moved aside.
// It refuses another cluster's keys, unless Foreign is set.
func (r *run) keysMove() (bool, error) {
	err := master.CheckSecrets(r.layout, r.src.Secrets)
	foreign := errors.Is(err, master.ErrForeignSecrets)
	switch {
	case errors.Is(err, master.ErrEarlierSecrets), foreign && r.Foreign:
		return true, nil
	case foreign:
		return false, exitcode.Errorf(exitcode.Refused, "%w", err).
			WithHint("use another backup or, to replace this machine's cluster with the backup's, --force-foreign")
	}
	return false, err
}

// heldKeys is where the old keys are while the new ones are being written. If it exists, that was
// interrupted; see settleKeys.
func heldKeys(l layout.Layout) string { return l.PKI() + asideMark + "unfinished" }

// install writes the backup's keys, and the named files that this machine lacks. Other keys are moved
// aside first.
func (r *run) install() error {
	move, err := r.keysMove()
	if err == nil && move {
		err = master.MoveSecretsTo(r.layout, heldKeys(r.layout))
	}
	if err != nil {
		return err
	}
	if err := master.WriteSecrets(r.layout, r.cluster, r.src.Secrets); err != nil {
		return err
	}
	if err := r.files.Write(); err != nil {
		return err
	}
	if err := keepLaterKeys(r.layout, r.src.Files[recoveryKey]); err != nil || !move {
		return err
	}
	return r.releaseKeys()
}

// releaseKeys gives the held keys their final name.
func (s session) releaseKeys() error {
	aside := master.NewSecretsAside(s.layout)
	if err := os.Rename(heldKeys(s.layout), aside); err != nil {
		return err
	}
	s.say("the previous keys are kept in %s", aside)
	return atomicfile.SyncDir(filepath.Dir(aside))
}

// settleKeys puts the old keys back if an install was interrupted. Their directory also has files that
// the command needs to start over: the recovery key, and those that only this machine has.
func (s session) settleKeys() error {
	held := heldKeys(s.layout)
	if _, err := os.Lstat(held); err != nil && len(strayKeys(s.layout)) == 0 {
		return nil //nolint:nilerr // nothing was interrupted
	}
	unlock, err := steps.Lock(s.layout.State())
	if err != nil {
		return err
	}
	defer unlock()
	for from, to := range strayKeys(s.layout) {
		if err := os.Rename(from, to); err != nil {
			return err
		}
	}
	if _, err := os.Lstat(held); err != nil {
		return nil //nolint:nilerr // they were not moved yet, or the command that had the lock has completed its install
	}
	if change, pending := checkpoint.Pending(s.layout); !pending || change.Stage != checkpoint.Restoring {
		return s.releaseKeys() // that restore was abandoned, and the machine has moved on
	}
	s.say("the last restore was interrupted while it replaced the keys: putting the previous ones back first")
	_, err = master.PutSecretsBack(s.layout, held)
	if errors.Is(err, fs.ErrNotExist) { // they were incomplete
		return s.releaseKeys()
	}
	return err
}

// strayKeys returns the files that an interrupted move of the keys has left in their directory, with
// their proper paths. The copy for an undo tells them from a user's files of the same name.
func strayKeys(l layout.Layout) map[string]string {
	change, pending := checkpoint.Pending(l)
	if !pending || change.Stage != checkpoint.Restoring || change.Saved == "" {
		return nil
	}
	saved, strays := layout.Layout{Root: checkpoint.Dir(l, change.Saved)}, map[string]string{}
	for _, file := range master.MovedWithSecrets(layout.Layout{}) {
		if _, err := os.Lstat(l.Under(file)); !errors.Is(err, fs.ErrNotExist) {
			continue
		}
		stray := filepath.Join(l.PKI(), filepath.Base(file))
		have, err := os.ReadFile(stray)
		if was, err2 := os.ReadFile(saved.Under(file)); err == nil && err2 == nil && bytes.Equal(have, was) {
			strays[stray] = l.Under(file)
		}
	}
	return strays
}

// keepConfig copies the installed configuration to a new file beside it, before the one in next
// replaces it. It returns the copy's path; empty: there was none, or it is the same.
func keepConfig(l layout.Layout, next string) (string, error) {
	was, err := os.ReadFile(l.ConfigFile())
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	text, err2 := os.ReadFile(next)
	if err := errors.Join(err, err2); err != nil || bytes.Equal(was, text) {
		return "", err
	}
	aside := atomicfile.UnusedName(l.ConfigFile()+asideMark, "20060102-150405.000")
	return aside, atomicfile.Write(aside, was, 0o644)
}

// A restore and an undo return to an earlier recovery key. The backups that were made for later ones must still open.

// recoveryKey is the key's name among a backup's files.
var recoveryKey = job.RecoveryKeyFile(layout.Layout{})[1:]

// addLaterKeys adds those in the user's key file and on the machine l to the backup's recovery key.
func (s *Source) addLaterKeys(l layout.Layout) {
	own, _ := job.ReadRecoveryKey(l) // an empty machine has none
	if key, ok := s.Files[recoveryKey]; ok {
		s.Files[recoveryKey] = backup.WithLaterKeys(backup.WithLaterKeys(key, s.identity), own)
	}
}

// keepLaterKeys adds those in a key file to the machine's recovery key, if it has one.
func keepLaterKeys(l layout.Layout, later []byte) error {
	own, _ := job.ReadRecoveryKey(l)
	if all := backup.WithLaterKeys(own, later); !bytes.Equal(all, own) {
		return job.WriteRecoveryKey(l, all)
	}
	return nil
}

// openedWithCopy reports whether the user has brought the backup's recovery key, from elsewhere than the machine l keeps it.
func (s *Source) openedWithCopy(l layout.Layout) bool {
	given, _ := filepath.Abs(s.from.Identity) // a wrong path has opened nothing
	own := backup.Keys(s.Files[recoveryKey])
	return s.from.Identity != "" && given != job.RecoveryKeyFile(l) && len(own) > 0 && slices.Contains(backup.Keys(s.identity), own[0])
}
