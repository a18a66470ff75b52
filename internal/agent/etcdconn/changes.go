package etcdconn

import (
	"context"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

const (
	// newsMaxSilence is how long silence means that nothing has changed: a member that hangs
	// reports no changes.
	newsMaxSilence = 10 * time.Second
	// newsWatchTime is how long one watch lasts. After etcd is restored to an earlier revision, a
	// watch would receive nothing until the old revision is reached again.
	newsWatchTime = time.Minute
)

// news reports whether keys with a prefix may have changed in etcd since they were last read. It
// is for callers that check every second: a read costs all members something, a watch does not. A
// zero or nil news has no watch, and always says that they may have changed.
type news struct {
	client *clientv3.Client
	prefix string

	changed atomic.Bool // something has changed, or a change may have been missed
	read    time.Time   // only used by the reader
}

// Run watches until ctx ends.
func (n *news) Run(ctx context.Context) error {
	for ctx.Err() == nil {
		n.watch(ctx)
		n.changed.Store(true)
		select {
		case <-ctx.Done():
		case <-time.After(time.Second):
		}
	}
	return nil
}

func (n *news) watch(ctx context.Context) {
	ctx, cancel := context.WithTimeout(clientv3.WithRequireLeader(ctx), newsWatchTime)
	defer cancel()
	// After the first message the watch is active, so a read after that misses nothing.
	for range n.client.Watch(ctx, n.prefix, clientv3.WithPrefix(), clientv3.WithCreatedNotify()) {
		n.changed.Store(true)
	}
}

// due reports whether to read now. If that read fails, the caller calls again.
func (n *news) due(now time.Time) bool {
	if n == nil || n.client == nil {
		return true
	}
	if !n.changed.Swap(false) && now.Sub(n.read).Abs() < newsMaxSilence {
		return false
	}
	n.read = now
	return true
}

// readAgain makes the next call of due return true.
func (n *news) readAgain() {
	if n != nil {
		n.changed.Store(true)
	}
}
