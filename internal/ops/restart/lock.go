package restart

import (
	"context"
	"errors"
	"fmt"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/hactl/hactl/internal/base/backoff"
	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcdmutex"
)

// lockTTL is how long the lock stays taken after its holder died during a restart: about as long as
// a restart may take.
const lockTTL = 90 * time.Second

// ErrTaken is returned by Try when another master's restart is in progress.
var ErrTaken = errors.New("another master's restart is in progress")

// Lock is the cluster's restart lock, held until Release or until its holder stops renewing it.
type Lock struct {
	mutex *etcdmutex.Mutex
	role  *roleLock // instead of mutex if etcd was out of space
}

// Try takes the lock, or returns ErrTaken if it is not free. Any other error is etcd's.
func Try(ctx context.Context, client *clientv3.Client) (*Lock, error) {
	mutex, err := etcdmutex.TryLock(ctx, client, layout.KeyRestartLock, lockTTL)
	switch {
	case errors.Is(err, rpctypes.ErrNoSpace):
		return takeRole(ctx, client)
	case errors.Is(err, etcdmutex.ErrLocked):
		return nil, ErrTaken
	case err != nil:
		return nil, fmt.Errorf("restart lock: %w", err)
	}
	if err := checkRoles(ctx, client, "", time.Now()); err != nil {
		mutex.Unlock()
		return nil, err
	}
	return &Lock{mutex: mutex}, nil
}

// Wait takes the lock as soon as it is free. Those who wait get it in the order in which they came,
// unless etcd is out of space.
func Wait(ctx context.Context, client *clientv3.Client) (*Lock, error) {
	mutex, err := etcdmutex.Lock(ctx, client, layout.KeyRestartLock, lockTTL)
	if errors.Is(err, rpctypes.ErrNoSpace) {
		return untilFree(ctx, func() (*Lock, error) { return takeRole(ctx, client) })
	}
	if err != nil {
		return nil, fmt.Errorf("restart lock: %w", err)
	}
	if _, err := untilFree(ctx, func() (*Lock, error) { return nil, checkRoles(ctx, client, "", time.Now()) }); err != nil {
		mutex.Unlock()
		return nil, err
	}
	return &Lock{mutex: mutex}, nil
}

// TryFor is Try, but waits up to d for another master's restart to end.
func TryFor(ctx context.Context, client *clientv3.Client, d time.Duration) (*Lock, error) {
	lock, err := Try(ctx, client)
	if !errors.Is(err, ErrTaken) {
		return lock, err
	}
	ctx, cancel := context.WithTimeout(ctx, d)
	defer cancel()
	if lock, err := Wait(ctx, client); err == nil {
		return lock, nil
	}
	return nil, ErrTaken
}

// Taken reports whether a master holds the lock, or waits for it. It does not see a lock that was taken
// while etcd was out of space.
func Taken(ctx context.Context, client *clientv3.Client) (bool, error) {
	keys, err := client.Get(ctx, layout.KeyRestartLock+"/", clientv3.WithPrefix(), clientv3.WithCountOnly())
	return err == nil && keys.Count > 0, err
}

// untilFree calls try until it returns anything but ErrTaken.
func untilFree(ctx context.Context, try func() (*Lock, error)) (*Lock, error) {
	// The jitter keeps two masters that blocked each other from trying at the same time again.
	pause := backoff.Backoff{Base: 200 * time.Millisecond, Max: 2 * time.Second, Jitter: 0.5}
	for {
		l, err := try()
		if !errors.Is(err, ErrTaken) {
			return l, err
		}
		if !sleep.For(ctx, pause.Next()) {
			return nil, fmt.Errorf("restart lock: %w", ctx.Err())
		}
	}
}

// holderKey has the name of the lock's holder, for those who wait.
const holderKey = layout.KeyRestartLock + "-holder"

// setHolder records the holder's name for as long as the lock is held. Nothing depends on it, so
// errors are ignored.
func (l *Lock) setHolder(ctx context.Context, client *clientv3.Client, name string) {
	if l.mutex != nil {
		_, _ = client.Put(ctx, holderKey, name, clientv3.WithLease(l.mutex.Lease))
	}
}

// holder returns the name with which the lock's holder called setHolder, or "".
func holder(ctx context.Context, client *clientv3.Client) string {
	got, err := client.Get(ctx, holderKey)
	if err != nil || len(got.Kvs) == 0 {
		return ""
	}
	return string(got.Kvs[0].Value)
}

// Held returns a transaction's condition that is true while the lock is held. It is never true
// for a lock that was taken while etcd was out of space, since there is no key to compare.
func (l *Lock) Held() clientv3.Cmp {
	if l.role != nil {
		return clientv3.Compare(clientv3.CreateRevision(layout.KeyRestartLock), "<", 0)
	}
	return l.mutex.IsOwner
}

// Release gives the lock back. If etcd does not respond, it leaves the lock to expire. A nil Lock may be released.
func (l *Lock) Release() {
	switch {
	case l == nil:
	case l.role != nil:
		l.role.release()
	default:
		l.mutex.Unlock()
	}
}
