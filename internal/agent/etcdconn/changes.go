package etcdconn

import (
	"context"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/hactl/hactl/internal/base/sleep"
)

const (
	// maxSilence is how long silence means that nothing has changed: a member that hangs
	// reports no changes.
	maxSilence = 10 * time.Second
	// watchTime is how long one watch lasts. After etcd is restored to an earlier revision, a
	// watch would receive nothing until the old revision is reached again.
	watchTime = time.Minute
)

// Changes reports whether keys with a prefix may have changed in etcd since they were last read. It
// is for callers that check every second: a read costs all members something, a watch does not. A
// zero or nil Changes has no watch, and always says that they may have changed.
type Changes struct {
	Client *clientv3.Client
	Prefix string

	changed atomic.Bool // something has changed, or a change may have been missed
	read    time.Time   // only used by the reader
}

// Run watches until ctx ends.
func (n *Changes) Run(ctx context.Context) error {
	for ctx.Err() == nil {
		n.watch(ctx)
		n.changed.Store(true)
		sleep.For(ctx, time.Second)
	}
	return nil
}

func (n *Changes) watch(ctx context.Context) {
	ctx, cancel := context.WithTimeout(clientv3.WithRequireLeader(ctx), watchTime)
	defer cancel()
	// After the first message the watch is active, so a read after that misses nothing.
	for range n.Client.Watch(ctx, n.Prefix, clientv3.WithPrefix(), clientv3.WithCreatedNotify()) {
		n.changed.Store(true)
	}
}

// Due reports whether to read now. If that read fails, the caller calls ReadAgain.
func (n *Changes) Due(now time.Time) bool {
	if n == nil || n.Client == nil {
		return true
	}
	if !n.changed.Swap(false) && now.Sub(n.read).Abs() < maxSilence {
		return false
	}
	n.read = now
	return true
}

// ReadAgain makes the next call of Due return true.
func (n *Changes) ReadAgain() {
	if n != nil {
		n.changed.Store(true)
	}
}
