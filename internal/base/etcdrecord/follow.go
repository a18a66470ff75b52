package etcdrecord

import (
	"cmp"
	"context"
	"fmt"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/hactl/hactl/internal/base/backoff"
	"github.com/hactl/hactl/internal/base/sleep"
)

const (
	// watchTime is how long one watch is trusted. After etcd is restored to an earlier revision, a watch
	// would receive nothing until the old revision is reached again.
	watchTime = time.Minute
	// readTime limits the reads of Follow if the Key has no Timeout.
	readTime = 5 * time.Second
)

// Follow calls each with the key's value, if it has one, and with every later one, until ctx ends. It may pass a
// value twice, and skips values that were replaced while it had no watch. It also passes errors, such as an
// unreachable etcd or a value that cannot be decoded, and keeps trying. If each returns true, or etcd has
// failed, Follow reads the key again after a pause from retry.
func (k Key[T]) Follow(ctx context.Context, w clientv3.Watcher, retry backoff.Backoff, each func(T, error) (again bool)) {
	k.Timeout = cmp.Or(k.Timeout, readTime)
	for ctx.Err() == nil {
		e, err := k.Get(ctx)
		if e.at != 0 {
			retry.Reset()
			err = k.watch(ctx, w, e, err, retry.Peek(), each)
		}
		if err != nil && ctx.Err() == nil {
			var none T
			each(none, err)
			sleep.For(ctx, retry.Next())
		}
	}
}

// watch passes on what was read, and then the changes after it. It returns nil when it is time to read again.
func (k Key[T]) watch(ctx context.Context, w clientv3.Watcher, read Entry[T], undecodable error, pause time.Duration, each func(T, error) bool) error {
	ctx, cancel := context.WithCancel(clientv3.WithRequireLeader(ctx)) // without a leader the stream would stay open, and silent
	defer cancel()
	expiry := time.AfterFunc(watchTime, cancel)
	defer expiry.Stop()
	if read.Revision != 0 && each(read.Value, undecodable) {
		expiry.Reset(pause)
	}
	// Without progress, the client would resume a broken watch at its start, and etcd would decode all changes since.
	for resp := range w.Watch(ctx, k.Name, clientv3.WithRev(read.at+1), clientv3.WithProgressNotify()) {
		if err := resp.Err(); err != nil {
			return fmt.Errorf("watch %s in etcd: %w", k.What, err)
		}
		for _, e := range resp.Events {
			if e.Type == clientv3.EventTypePut && each(k.decode(e.Kv.Value)) {
				expiry.Reset(pause)
			}
		}
	}
	if ctx.Err() != nil {
		return nil
	}
	return fmt.Errorf("watch %s in etcd: the stream ended", k.What)
}

// Notify calls changed whenever keys with the prefix may have changed, until ctx ends: at each change, when a
// watch fails, and when one begins, after which a read misses nothing.
func Notify(ctx context.Context, w clientv3.Watcher, prefix string, changed func()) {
	for began := time.Now(); ; began = time.Now() {
		limited, cancel := context.WithTimeout(clientv3.WithRequireLeader(ctx), watchTime)
		for resp := range w.Watch(limited, prefix, clientv3.WithPrefix(), clientv3.WithCreatedNotify(), clientv3.WithProgressNotify()) {
			if !resp.IsProgressNotify() {
				changed()
			}
		}
		cancel()
		if !sleep.For(ctx, time.Second-time.Since(began)) {
			return
		}
	}
}
