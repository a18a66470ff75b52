package volumes

import "time"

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
