package status

import "time"

// Backups is the state of the cluster's backups, as the masters recorded it in etcd.
type Backups struct {
	Every        Seconds             `json:"everySeconds"` // how often one should be made
	Began        time.Time           `json:"began,omitzero"`
	Made         time.Time           `json:"made,omitzero"` // when the newest stored one was made; zero: there is none
	Name         string              `json:"name,omitempty"`
	Failed       *BackupFailure      `json:"failed,omitempty"` // nil: the last one succeeded
	Destinations []BackupDestination `json:"places"`
	TestRestore  *TestRestore        `json:"rehearsal,omitempty"` // nil: there has been none
	// Uncopied says why masters lack a backup that only other masters' own disks have, by their names.
	Uncopied map[string]*BackupFailure `json:"uncopied,omitempty"`
	// KeyKept is true if somebody other than the masters can open the backups: the recovery key
	// was printed, or the configuration names recipients.
	KeyKept bool `json:"keyKept"`
	// Continuous has an entry for each destination if etcd.backup.continuous is set.
	Continuous []ContinuousBackup `json:"continuous,omitempty"`
}

// ContinuousBackup is the state of the continuous backup to one destination. Of the masters' own directories, it
// describes the most recent one.
type ContinuousBackup struct {
	URL     string `json:"url"`
	Master  string `json:"master,omitempty"` // the one that writes there now; empty: none
	OwnDisk bool   `json:"ownDisk,omitempty"`
	// Unsaved is for how long the acknowledged writes are missing there, not counting heartbeats.
	Unsaved Seconds        `json:"unsavedSeconds"`
	Current bool           `json:"current"`            // it keeps up
	NoBase  bool           `json:"noBase,omitempty"`   // its chain still lacks a full backup
	Broke   *BackupFailure `json:"newChain,omitempty"` // when and why a new chain last had to begin
	Failed  *BackupFailure `json:"failed,omitempty"`
}

// Unsaved returns what the loss of all masters would cost: the state of the best destination that survives
// them, or else of the best one. b.Continuous must not be empty.
func (b *Backups) Unsaved() ContinuousBackup {
	best := b.Continuous[0]
	for _, c := range b.Continuous[1:] {
		safer, fresher := best.OwnDisk && !c.OwnDisk, best.OwnDisk == c.OwnDisk && c.Unsaved < best.Unsaved
		if safer || fresher {
			best = c
		}
	}
	return best
}

// BackupDestination is a backup destination.
type BackupDestination struct {
	URL    string    `json:"url"`
	Made   time.Time `json:"made,omitzero"`
	Master string    `json:"master,omitempty"` // the master that stored the newest one there
	Size   int64     `json:"sizeBytes,omitempty"`
	// OwnDisk is true for a directory on Master's own disk.
	OwnDisk  bool           `json:"ownDisk,omitempty"`
	Failed   *BackupFailure `json:"failed,omitempty"`   // nil: it received the last one
	Unpruned *BackupFailure `json:"unpruned,omitempty"` // nil: old ones are being removed there
}

// BackupFailure is a failure that continues.
type BackupFailure struct {
	Since time.Time `json:"since"`
	Error string    `json:"error"`
	Hint  string    `json:"hint,omitempty"`
}

// TestRestore is the last test restore.
type TestRestore struct {
	At     time.Time `json:"at"`
	Backup string    `json:"backup"`
	Error  string    `json:"error,omitempty"` // empty: it worked
	Hint   string    `json:"hint,omitempty"`
	Keys   int64     `json:"keys,omitempty"` // the number of keys read
}
