package backups

import (
	"context"
	"encoding/json"
	"sync/atomic"
	"time"

	"github.com/hactl/hactl/internal/backup/ledger"
	"github.com/hactl/hactl/internal/base/inject"
)

// copying is the state of this master's copies of backups that only masters' own disks have.
type copying struct {
	runs atomic.Bool
	last atomic.Pointer[copyAttempt]
}

type copyAttempt struct {
	newest string // the cluster's newest backup at the time
	at     time.Time
	failed bool
}

// copyDue reports whether to fetch backups from the other masters: once for each new backup.
func copyDue(s ledger.State, last *copyAttempt, now time.Time) bool {
	if len(s.OnlyOnOwnDisks()) == 0 {
		return false
	}
	retryDue := last != nil && last.failed && now.Sub(last.at) >= inject.Timer(copyRetryAfter)
	return last == nil || last.newest != s.Newest().Newest || retryDue
}

// copyRetryAfter is the pause after a failed copy. The usual cause is a master that restarts.
const copyRetryAfter = 3 * checkEvery

// copyIfDue fetches backups in the background, so that a slow master does not delay new ones.
func (b *Scheduler) copyIfDue(ctx context.Context, s ledger.State) {
	last, began := b.copies.last.Load(), time.Now()
	if !b.Copy || !copyDue(s, last, began) || !b.copies.runs.CompareAndSwap(false, true) {
		return
	}
	b.background.Go(func() {
		defer b.copies.runs.Store(false)
		out, err := b.Hactl(ctx, b.args("copy", "--name", b.Self.Name)...)
		b.copies.last.Store(&copyAttempt{newest: s.Newest().Newest, at: began, failed: err != nil})
		var result struct{ Copied []string }
		_ = json.Unmarshal(out, &result) // it only decides whether there is an event
		failedBefore := last != nil && last.failed
		newTrouble := err != nil && !failedBefore
		copied := err == nil && len(result.Copied) > 0
		if news := newTrouble || copied; news && ctx.Err() == nil {
			b.recordResult("copy", began, err)
		}
	})
}
