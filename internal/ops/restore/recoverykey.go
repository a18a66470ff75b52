package restore

import (
	"bytes"
	"path/filepath"

	"github.com/hactl/hactl/internal/backup"
	"github.com/hactl/hactl/internal/backup/job"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/pki"
)

// A restore and an undo return to an earlier recovery key. The backups that were made for later ones must still open.

// recoveryKey is the key's name among a backup's files.
var recoveryKey = filepath.Join(layout.Layout{}.PKI(), pki.RecoveryKeyFile)[1:]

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
