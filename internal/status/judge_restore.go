package status

import (
	"cmp"
	"time"
)

// Restore is a restore, or the undoing of one, that has not finished on a master.
type Restore struct {
	Stage  string    `json:"stage"` // restoring, undoing, or undone: only the start is missing
	Backup string    `json:"backup,omitempty"`
	Began  time.Time `json:"began"`
	// CanUndo is false if the machine was no master before.
	CanUndo bool `json:"canUndo"`
}

// restores reports the masters on which a restore has not finished. That explains why their parts
// do not run, and starting those would be wrong: the keys may not fit the data.
func (j *judge) restores() {
	level := LevelDegraded
	if !j.r.Answered || j.r.Etcd.Quorum == No {
		level = LevelDown
	}
	for _, m := range j.r.Masters {
		if m.Restore == nil {
			continue
		}
		j.lost[m.Name] = true
		undo := j.hint.hactl(m.Name, "restore --undo")
		again, start := "repeat the command that began it, for every master", "at the same time, on every master: hactl bootstrap"
		if j.r.Dev {
			again, start = j.hint.devCommand("up"), j.hint.devCommand("up")
		}
		switch m.Restore.Stage {
		case "undoing":
			j.add(level, CodeRestoreUnfinished, m.Name, undo, "a restore is only partly undone on %s", m.Name)
		case "undone":
			j.add(level, CodeRestoreUnfinished, m.Name, start, "the restore is undone on %s, but its services are not enabled", m.Name)
		default:
			if !m.Restore.CanUndo {
				undo = j.hint.hactl(m.Name, "reset --force")
			}
			j.add(level, CodeRestoreUnfinished, m.Name, "unless it still runs, to continue: "+again+"; to undo it: "+undo,
				"the restore of %s began on %s at %s, and has not finished", cmp.Or(m.Restore.Backup, "a backup"), m.Name, m.Restore.Began.UTC().Format(time.RFC3339))
		}
	}
}
