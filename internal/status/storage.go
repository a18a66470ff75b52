package status

import (
	"fmt"
	"strings"
	"time"
)

// Volumes is the state of the built-in volumes.
type Volumes struct {
	Kept      int             `json:"kept"`                // deleted ones that hactl undelete can bring back
	KeptBytes int64           `json:"keptBytes"`           // as far as their nodes have measured them
	Protected int             `json:"protected"`           // those that should have copies
	Copied    int             `json:"copied"`              // those of them that have one
	Oldest    time.Time       `json:"oldestCopy,omitzero"` // among their last copies
	Problems  []VolumeProblem `json:"problems,omitempty"`
	Error     string          `json:"error,omitempty"` // why the agent cannot look after them
}

// VolumeProblem is what a person should know about a volume.
type VolumeProblem struct {
	Code  string `json:"code"`  // that of its reason
	Claim string `json:"claim"` // NAMESPACE/NAME
	Node  string `json:"node"`
	Why   string `json:"why,omitempty"`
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
		hint, text := j.hint.process(p.Node, "hactl-volumes")+"; see docs/volumes.md", "the volume of %s on %s is not being copied%s"
		switch p.Code {
		case CodeVolumeGivenUp:
			hint = "free some space on " + p.Node + "; all such volumes are in " + j.hint.anywhere("events")
			text = "the deleted volume of %s was given up early, because the disk of %s ran short%s"
		case CodeVolumeMissing:
			hint, text = "mount its disk; or if the data is gone: "+j.hint.anywhere("volume restore"), "the volume of %s has no directory on %s, or an empty one%s"
		case CodeVolumeBackupBroken:
			text = "the copies of the volume of %s on %s have failed their daily check%s"
		case CodeVolumeCopiesApart:
			hint = j.hint.anywhere("volume ls") + "; until all have a new copy together, a restore goes back to their last set, if they have one"
			text = "the latest copies of %s on %s and of the other volumes in its namespace are not of one instant%s"
		case CodeVolumeBackupLate:
			hint = j.hint.anywhere("volume ls") + "; if " + p.Node + " is gone for good: " + j.hint.anywhere("volume restore --lost "+p.Node)
			text = "the volume of %s on %s has no recent copy%s"
		}
		j.add(Warning, p.Code, "volume/"+p.Claim, hint, text, p.Claim, p.Node, because(p.Why))
	}
}

func volumeLines(b *strings.Builder, r *Report) {
	if v := r.Volumes; v != nil && v.Protected > 0 {
		fmt.Fprintf(b, "\nvolumes: %d of %d have a copy", v.Copied, v.Protected)
		if v.Copied > 0 {
			fmt.Fprintf(b, "; the oldest is from %s ago", age(r.Time.Sub(v.Oldest)))
		}
	}
	if v := r.Volumes; v != nil && v.Kept > 0 {
		fmt.Fprintf(b, "\ndeleted volumes: %d kept, with %s", v.Kept, sizeOf(v.KeptBytes))
	}
}
