package volumes

import (
	"strings"
	"time"

	"github.com/hactl/hactl/internal/volumes/barrier"
	"github.com/hactl/hactl/internal/volumes/restic"
)

// Spec is what the masters tell a node.
type Spec struct {
	Volumes []Entry `json:"volumes"`
	Backup  *Backup `json:"backup,omitempty"` // nil: no copies are made or read
	// Rounds has the namespaces whose volumes are on several nodes. A node copies the others by its own clock.
	Rounds map[string]barrier.Round `json:"rounds,omitempty"`
	// Owners has what is stored with the copies of some volumes, by their names.
	Owners map[string]*OwnerStatus `json:"owners,omitempty"`
}

// Backup is config.VolumeBackup, with the contents of its files.
type Backup struct {
	restic.Store
	Every    time.Duration `json:"every"`
	MaxPause time.Duration `json:"maxPause"`
	Daily    int           `json:"daily"`
}

// Entry is a volume in a Spec.
type Entry struct {
	Name    string    `json:"name"`
	Claim   string    `json:"claim"`
	Path    string    `json:"path"`
	Deleted time.Time `json:"deleted,omitzero"` // as Volume.Deleted

	Copy       bool      `json:"copy,omitempty"`
	Passwords  []string  `json:"passwords,omitempty"`  // one for each recovery key, the current one first
	Restore    string    `json:"restore,omitempty"`    // the ID of a Request
	RestoreAt  time.Time `json:"restoreAt,omitzero"`   // its At
	RestoreSet string    `json:"restoreSet,omitempty"` // its Set
	List       bool      `json:"list,omitempty"`       // its List
	Gone       time.Time `json:"gone,omitzero"`        // since when Kubernetes has no such volume
	Expired    bool      `json:"expired,omitempty"`    // that is so long ago that its copies are to be removed
}

// Namespace returns that of its claim.
func (e Entry) Namespace() string {
	namespace, _, _ := strings.Cut(e.Claim, "/")
	return namespace
}

// LateAfter returns the age at which a copy is late.
func LateAfter(every time.Duration) time.Duration { return 2*every + 10*time.Minute }

// Report is what a node tells the masters.
type Report struct {
	Volumes   map[string]State   `json:"volumes,omitempty"`   // by name
	Restoring bool               `json:"restoring,omitempty"` // it is working on a Request
	Listings  map[string]Listing `json:"listings,omitempty"`  // by name, for some minutes
	// GivenUp is the claim of the last deleted volume that has had to make room.
	GivenUp   string    `json:"givenUp,omitempty"`
	GivenUpAt time.Time `json:"givenUpAt,omitzero"`
}

// State is a volume in a Report.
type State struct {
	Bytes  int64 `json:"bytes,omitempty"`  // on the disk; only measured once it is deleted
	GiveUp bool  `json:"giveUp,omitempty"` // it is deleted, and the disk needs its room

	Missing   bool      `json:"missing,omitempty"`       // its directory is, or all its files are
	Copied    time.Time `json:"copied,omitzero"`         // the instant of its last copy
	Paused    float64   `json:"pausedSeconds,omitempty"` // for that copy
	Set       string    `json:"set,omitempty"`           // its name for that instant, which other volumes' copies may share
	FormerSet string    `json:"formerSet,omitempty"`     // that of the copy before
	Origin    Origin    `json:"origin,omitzero"`
	Error     string    `json:"error,omitempty"` // of the last attempt
	Tested    time.Time `json:"tested,omitzero"`
	TestError string    `json:"testError,omitempty"`
	Restored  Restored  `json:"restored,omitzero"`
	Expired   bool      `json:"expired,omitempty"` // the answer to Entry.Expired
	Upkeep    Upkeep    `json:"upkeep,omitzero"`
}

// Restored is the answer to a Request.
type Restored struct {
	ID    string    `json:"id"`
	From  time.Time `json:"from,omitzero"` // the instant of the copy; zero: none was restored
	At    time.Time `json:"at,omitzero"`   // when the directory appeared
	Error string    `json:"error,omitempty"`
}

// Origin is the restore that has made a volume's directory.
type Origin struct {
	Set        string    `json:"set,omitempty"`
	RestoredAt time.Time `json:"restoredAt"`
}

// Listing is the answer to a Request with List.
type Listing struct {
	ID      string    `json:"id"`
	At      time.Time `json:"at"`
	Present bool      `json:"present,omitempty"` // the directory needs no restore
	Copies  []Copy    `json:"copies,omitempty"`  // the recent ones, the newest first
	Error   string    `json:"error,omitempty"`
	// Owner is what was stored with the copy in the Request's Set; nil: nothing.
	Owner *OwnerStatus `json:"owner,omitempty"`
}

// Copy is a volume at one instant.
type Copy struct {
	At  time.Time `json:"at"`
	Set string    `json:"set,omitempty"`
}

// Upkeep is what a node remembers of a volume's current repository. As a part of the Report, it outlasts a restart of the node.
type Upkeep struct {
	Repository string    `json:"repository"` // a digest of its location, which changes with the destination and the recovery key
	Since      time.Time `json:"since"`
	Emptied    time.Time `json:"emptied,omitzero"` // when it was found without the copies that it had had

	Checks   int       `json:"checks,omitempty"` // how many it has passed; each reads the next part of its data
	Checked  time.Time `json:"checked,omitzero"`
	Pruned   time.Time `json:"pruned,omitzero"`
	Failures int       `json:"failures,omitempty"` // of the check or the pruning, in a row
}
