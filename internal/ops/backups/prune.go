package backups

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hactl/hactl/internal/backup/chain"
	"github.com/hactl/hactl/internal/backup/job"
	"github.com/hactl/hactl/internal/backup/ledger"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/ops/steps"
)

// PruneOptions say how Prune asks.
type PruneOptions struct {
	DryRun  bool
	Confirm steps.Confirm
}

// Prune lists the backups and the pieces of the continuous backup that the configuration does not keep, asks, and removes them.
func (c *Client) Prune(ctx context.Context, o PruneOptions) error {
	if err := c.checkQuorum(ctx); err != nil {
		return err
	}
	owner, err := c.ledger.Owner(ctx)
	if err != nil {
		return err
	}
	targets := configured(c.cluster, c.cfg.Layout)
	prune := func(dryRun bool) (total, pieces int, failed error) {
		for i := range targets {
			t := &targets[i]
			var names []string
			var changes []chain.Pruned
			if t.err == nil {
				names, changes, t.err = job.Prune(ctx, t.Target, c.cluster.Etcd.Backup, owner, dryRun)
			}
			total, failed = total+len(names), errors.Join(failed, t.err)
			for _, name := range names {
				if dryRun {
					c.say("%s/%s", t.Target, name)
				}
			}
			for _, p := range changes {
				pieces += p.Pieces
				if dryRun {
					c.say("%s/%s: %d pieces, with the changes until %s", t.Target, chain.FolderName(p.ID), p.Pieces, p.Last.Time.UTC().Format(time.RFC3339))
				}
			}
		}
		return total, pieces, failed
	}
	and := func(pieces int) string {
		if pieces == 0 {
			return ""
		}
		return fmt.Sprintf(", and %d pieces of the continuous backup", pieces)
	}
	total, pieces, err := prune(true)
	if total+pieces == 0 || o.DryRun {
		c.say("%d to remove%s; nothing was changed", total, and(pieces))
		return err
	}
	if yes, err := o.Confirm(fmt.Sprintf("Remove these %d backups%s?", total, and(pieces))); err != nil || !yes {
		return err
	}
	total, pieces, err = prune(false)
	c.say("%d removed%s", total, and(pieces))
	return err
}

// Protect keeps the masters that still run from pruning the backup called name, which the machine l
// is about to restore: the others need it too. Without a quorum nobody prunes, so an error does no
// harm.
func Protect(ctx context.Context, l layout.Layout, name string) error {
	return updateState(ctx, l, 3*time.Second, func(s *ledger.State) { s.Restoring = name })
}

// NoteKeySaved records that somebody has a copy of the recovery key.
func NoteKeySaved(ctx context.Context, l layout.Layout) error {
	return updateState(ctx, l, 10*time.Second, noteKeySaved)
}

func noteKeySaved(s *ledger.State) {
	if s.KeyTaken.IsZero() {
		s.KeyTaken = time.Now().UTC().Truncate(time.Second)
	}
}

func updateState(ctx context.Context, l layout.Layout, limit time.Duration, change func(*ledger.State)) error {
	c, err := Open(Config{Layout: l})
	if err != nil {
		return err
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	return c.ledger.Update(ctx, change)
}
