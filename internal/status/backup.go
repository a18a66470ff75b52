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
