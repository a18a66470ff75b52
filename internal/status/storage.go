package status

import (
	"fmt"
	"strings"
)

// Volumes is the state of the built-in volumes.
type Volumes struct {
	Kept      int             `json:"kept"`      // deleted ones that hactl undelete can bring back
	KeptBytes int64           `json:"keptBytes"` // as far as their nodes have measured them
	Problems  []VolumeProblem `json:"problems,omitempty"`
	Error     string          `json:"error,omitempty"` // why the agent cannot look after them
}

// VolumeProblem is what a person should know about a volume.
type VolumeProblem struct {
	Code  string `json:"code"`  // that of its reason
	Claim string `json:"claim"` // NAMESPACE/NAME
	Node  string `json:"node"`
}

func (j *judge) storage() {
	v := j.r.Volumes
	if v == nil {
		return
	}
	if v.Error != "" {
		j.add(Warning, CodeVolumesUnprotected, "volumes", j.hint.anywhere("volume ls"), "the volumes may be unprotected: %s", v.Error)
	}
	for _, p := range v.Problems {
		j.add(Warning, p.Code, "volume/"+p.Claim, "free some space on "+p.Node+"; all such volumes are in "+j.hint.anywhere("events"),
			"the deleted volume of %s was given up early, because the disk of %s ran short", p.Claim, p.Node)
	}
}

func volumeLines(b *strings.Builder, r *Report) {
	if v := r.Volumes; v != nil && v.Kept > 0 {
		fmt.Fprintf(b, "\ndeleted volumes: %d kept, with %s", v.Kept, sizeOf(v.KeptBytes))
	}
}
