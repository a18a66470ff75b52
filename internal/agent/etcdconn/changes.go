package etcdconn

import (
	"context"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/hactl/hactl/internal/base/etcdrecord"
)

// maxSilence is how long silence means that nothing has changed: a member that hangs reports no changes.
const maxSilence = 10 * time.Second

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
	etcdrecord.Notify(ctx, n.Client, n.Prefix, n.ReadAgain)
	return nil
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
