package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/volumes/barrier"
	"github.com/hactl/hactl/internal/volumes/mirror"
)

const (
	livePasses = 3                     // at most, to get a mirror close enough to its volume
	readyTime  = 30 * time.Second      // for the other nodes' live passes, beyond a pause for each
	calmTime   = 60 * time.Millisecond // before a pass, since a mirror does not trust the time of a file that has only just changed
	maxBackoff = 24 * time.Hour
)

var (
	errTooBusy  = errors.New("it cannot be copied at one instant")
	errNoFreeze = errors.New("it keeps changing, and no pod that mounts it has a cgroup that can be frozen")
)

// backoff keeps the pods of a volume from being paused in vain again and again.
type backoff struct {
	failures int
	until    time.Time
	cause    error
}

// after returns the backoff that follows a failed pause. The first failure costs no further copy.
func (b backoff) after(cause error, every time.Duration, now time.Time) backoff {
	periods := min(1<<min(b.failures, 20)-1, maxBackoff/every)
	return backoff{b.failures + 1, now.Add(periods * every), cause}
}

func unfailed(copies []*copying) []*copying {
	return slices.DeleteFunc(slices.Clone(copies), func(c *copying) bool { return c.failure != nil })
}

// capture brings the mirrors to one instant. A volume whose pods are not paused belongs to the set if it keeps still.
func (t *task) capture(ctx context.Context, b *barrier.Barrier, all []*copying) {
	copies := unfailed(all)
	if len(copies) == 0 {
		return
	}
	settings := t.jobs[0].Backup
	limit := settings.MaxPause * 9 / 10 // thawing takes a moment, too
	b.CaughtUp(ctx, max(settings.Every/2, time.Minute))
	alone := len(copies) == 1 && !b.Shared()
	for _, c := range copies {
		if !alone || !c.update.Still() {
			c.failure = c.catchUp(ctx, func() bool { return !alone && c.update.Estimate() < limit/2 })
		}
	}
	frozen, watched := choose(unfailed(copies), alone, limit, time.Now())
	if len(frozen)+len(watched) == 0 {
		return
	}
	b.Ready(ctx, readyTime+livePasses*limit)
	var set barrier.Set
	// Retention keeps only the newest whole sets. So a volume whose uploads fail must not make sets look whole.
	fails := func(c *copying) bool { return c.failure != nil || c.state.Error != "" }
	whole := t.whole && !slices.ContainsFunc(all, fails)
	meet := func(ctx context.Context) { set = b.Paused(ctx, limit/2, whole) }
	if len(frozen) > 0 {
		t.pause(ctx, frozen, limit, meet)
	} else {
		meet(ctx)
	}
	for _, c := range frozen {
		c.set = set
	}
	for _, c := range watched {
		if alone || c.keptStill(ctx) {
			c.set = set
		}
	}
}

// catchUp makes live passes until one finds no change, or the mirror is close enough.
func (c *copying) catchUp(ctx context.Context, closeEnough func() bool) error {
	for range livePasses {
		if !c.update.Still() {
			sleep.For(ctx, calmTime)
		}
		if err := c.update.CatchUp(ctx); err != nil || c.update.Still() || closeEnough() {
			return err
		}
	}
	return nil
}

// choose says whose pods are paused: only as many as fit into the limit, the quickest first. Those that can be neither
// paused nor watched get a failure.
func choose(copies []*copying, alone bool, limit time.Duration, now time.Time) (frozen, watched []*copying) {
	slices.SortStableFunc(copies, func(a, b *copying) int { return cmp.Compare(a.update.Estimate(), b.update.Estimate()) })
	var needed time.Duration
	for _, c := range copies {
		obstacle := c.obstacle(needed+c.update.Estimate(), limit, now)
		switch needless := alone || obstacle != nil; {
		case needless && c.update.Still():
			watched = append(watched, c)
		case obstacle != nil:
			c.failure = obstacle
		default:
			frozen, needed = append(frozen, c), needed+c.update.Estimate()
		}
	}
	return frozen, watched
}

// obstacle returns why a pause that would take so long is in vain.
func (c *copying) obstacle(needed, limit time.Duration, now time.Time) error {
	switch {
	case len(c.groups()) == 0:
		return errNoFreeze
	case needed > limit:
		return c.tooBusy(fmt.Sprintf("would take about %v", needed.Round(100*time.Millisecond)))
	case now.Before(c.backoff.until):
		return fmt.Errorf("%w; its pods are not paused again before %s", c.backoff.cause, c.backoff.until.UTC().Format(time.RFC3339))
	}
	return nil
}

func (c *copying) tooBusy(pause string) error {
	return fmt.Errorf("%w: a pause of its pods %s, and addons.storage.backup.maxPause is %v; raise that as far as their probes allow, "+
		"put the volumes on XFS, or use the application's own backups", errTooBusy, pause, c.MaxPause)
}

// pause finishes the mirrors while their pods are frozen, and meets the other nodes meanwhile.
func (t *task) pause(ctx context.Context, copies []*copying, limit time.Duration, meet func(context.Context)) {
	var groups []string
	for _, c := range copies {
		groups = append(groups, c.groups()...)
	}
	finished, began := 0, time.Now()
	err := mirror.Pause{Groups: groups, Limit: limit, Record: t.record}.During(ctx, func(ctx context.Context) error {
		var meeting sync.WaitGroup
		defer meeting.Wait()
		meeting.Go(func() { meet(ctx) })
		deadline, _ := ctx.Deadline()
		for _, c := range copies {
			c.failure = c.update.Finish(ctx)
			if ctx.Err() != nil || time.Now().After(deadline) {
				return cmp.Or(ctx.Err(), context.DeadlineExceeded)
			}
			finished++
		}
		return nil
	})
	for i, c := range copies {
		c.paused = time.Since(began)
		switch {
		case i >= finished && errors.Is(err, context.DeadlineExceeded):
			c.failure = c.tooBusy("has not been long enough")
		case i >= finished:
			c.failure = err
		case c.failure == nil:
			c.backoff = backoff{}
			continue
		}
		c.backoff = c.backoff.after(c.failure, c.Every, time.Now())
	}
}

// keptStill reports whether the volume has not changed since its last pass. If it has, the mirror gets a later instant, or fails.
func (c *copying) keptStill(ctx context.Context) bool {
	c.failure = c.update.CatchUp(ctx)
	if c.failure != nil || c.update.Still() {
		return c.failure == nil
	}
	c.failure = c.catchUp(ctx, func() bool { return false })
	if c.failure == nil && !c.update.Still() {
		c.failure = fmt.Errorf("%w: it has begun to change while its pods were not paused", errTooBusy)
	}
	return false
}
