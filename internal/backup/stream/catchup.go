package stream

import (
	"context"
	"fmt"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

const (
	// maxWatchLag is how many revisions etcd delivers in one pass. A watch that is further behind stalls its writes.
	maxWatchLag = 1000
	// catchUpShare is the part of a tick, as a divisor, that is spent on the backlog.
	catchUpShare = 20
	// backlogTries is for how many ticks the backlog may be unreadable, as during a defragmentation, before it is left out.
	backlogTries = 120
)

// pace spreads a backlog over the ticks. A page cannot be split, so what it exceeds counts for the next ticks.
type pace struct {
	spent time.Duration // on pages, and not yet made up for; at most a tick, which limits the rest after a slow page
	owed  int64         // revisions that are read whatever they cost; negative: read in advance
}

// follow reads the backlog, and watches once that is done. written is the number of revisions since the last tick.
func (t *term) follow(ctx context.Context, written int64) error {
	if t.read == t.latest {
		t.progress = time.Now()
	}
	if t.stalled() || t.latest-t.read > maxWatchLag {
		t.stopWatching()
	}
	share := t.cfg.Tick / catchUpShare
	t.spent = max(t.spent-share, 0)
	t.owed = min(t.owed, 0) + 2*written // so it catches up however busy the cluster is
	if t.changes != nil || t.queued > t.cfg.Buffer/2 {
		return nil
	}
	for began := time.Now(); t.read < t.latest; {
		hadItsShare := t.spent >= share && t.owed <= 0
		if t.full() || time.Since(began) > callWait || hadItsShare {
			return nil
		}
		asked, from := time.Now(), t.read
		page, err := t.nextPage(ctx)
		if err != nil {
			return t.withoutBacklog(ctx, err)
		}
		t.unreadable = 0
		if err := t.receive(ctx, page, true); err != nil {
			return err
		}
		t.spent, t.owed = min(t.spent+time.Since(asked), t.cfg.Tick), max(t.owed-(t.read-from), -maxWatchLag)
	}
	t.watch(ctx)
	return nil
}

func (t *term) stalled() bool { return time.Since(t.progress) > 2*Goal }

func (t *term) full() bool { return t.queued >= t.cfg.Buffer }

// nextPage begins with the last revision that was read, like a watch. It returns an error if the page leads no further.
func (t *term) nextPage(ctx context.Context) (clientv3.WatchResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, callWait)
	defer cancel()
	page, err := t.cfg.Backlog(ctx, t.read)
	events, compacted := page.GetEvents(), page.GetCompactRevision()
	advances := len(events) > 0 && events[len(events)-1].Kv.ModRevision > t.read
	if err == nil && compacted == 0 && !advances {
		err = fmt.Errorf("this master's member lacks revision %d", t.read+1)
	}
	return clientv3.WatchResponse{Events: events, CompactRevision: compacted}, err
}

// withoutBacklog is for a member that is stopped, busy, or of an older release. Another master may take over meanwhile.
func (t *term) withoutBacklog(ctx context.Context, why error) error {
	t.unreadable++
	switch {
	case t.latest-t.read <= maxWatchLag:
		t.watch(ctx)
	case t.unreadable >= backlogTries:
		return t.skip(ctx, fmt.Errorf("the changes after revision %d could not be read: %w", t.read, why))
	}
	return nil
}
