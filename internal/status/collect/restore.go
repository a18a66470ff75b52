package collect

import (
	"github.com/hactl/hactl/internal/backup/checkpoint"
	"github.com/hactl/hactl/internal/status"
)

// restoreOn returns the unfinished restore of a master on this machine; nil: there is none. Other
// masters cannot tell, because a restore stops their agents.
func (c *Collector) restoreOn(master string) *status.Restore {
	l, local := c.cfg.Locals[master]
	if !local {
		return nil
	}
	change, pending := checkpoint.Pending(l)
	if !pending {
		return nil
	}
	return &status.Restore{Stage: string(change.Stage), Backup: change.Backup, Began: change.Began, CanUndo: change.Back != ""}
}
