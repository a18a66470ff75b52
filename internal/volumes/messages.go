package volumes

import "time"

// Spec is what the masters tell a node.
type Spec struct {
	Volumes []Entry `json:"volumes"`
}

// Entry is a volume in a Spec.
type Entry struct {
	Name    string    `json:"name"`
	Claim   string    `json:"claim"`
	Path    string    `json:"path"`
	Deleted time.Time `json:"deleted,omitzero"` // as Volume.Deleted
}

// Report is what a node tells the masters.
type Report struct {
	Volumes map[string]State `json:"volumes,omitempty"` // by name
	// GivenUp is the claim of the last deleted volume that has had to make room.
	GivenUp   string    `json:"givenUp,omitempty"`
	GivenUpAt time.Time `json:"givenUpAt,omitzero"`
}

// State is a volume in a Report.
type State struct {
	Bytes  int64 `json:"bytes,omitempty"`  // on the disk; only measured once it is deleted
	GiveUp bool  `json:"giveUp,omitempty"` // it is deleted, and the disk needs its room
}
