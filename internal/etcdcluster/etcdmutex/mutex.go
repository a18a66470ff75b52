// Package etcdmutex is etcd's concurrency.Mutex with a lease of its own. The context only limits the wait for
// the mutex, and Unlock does not wait for an etcd that is down.
//
// A holder is not told if its lease expires. Package lease has the lock for work that must be fenced.
package etcdmutex

import (
	"context"
	"errors"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"

	"github.com/hactl/hactl/internal/base/backoff"
	"github.com/hactl/hactl/internal/base/sleep"
)

// ErrLocked is returned by TryLock if somebody else holds the mutex.
var ErrLocked = concurrency.ErrLocked

// Mutex is held until Unlock, or until its TTL has passed after the holder's death.
type Mutex struct {
	Lease   clientv3.LeaseID // keys on this lease disappear with the mutex
	IsOwner clientv3.Cmp     // a transaction's condition that is true while the mutex is held

	session *concurrency.Session
}

// Lock waits for the mutex whose keys are below prefix. Those who wait get it in the order in which they came.
func Lock(ctx context.Context, client *clientv3.Client, prefix string, ttl time.Duration) (*Mutex, error) {
	return acquire(ctx, client, prefix, ttl, (*concurrency.Mutex).Lock)
}

// TryLock is Lock, but returns ErrLocked instead of waiting.
func TryLock(ctx context.Context, client *clientv3.Client, prefix string, ttl time.Duration) (*Mutex, error) {
	return acquire(ctx, client, prefix, ttl, (*concurrency.Mutex).TryLock)
}

func acquire(ctx context.Context, client *clientv3.Client, prefix string, ttl time.Duration,
	lock func(*concurrency.Mutex, context.Context) error) (*Mutex, error) {
	lease, err := client.Grant(ctx, int64(ttl.Seconds()))
	if err != nil {
		return nil, err
	}
	session, err := concurrency.NewSession(client, concurrency.WithLease(lease.ID))
	if err != nil {
		return nil, err
	}
	m, mutex := &Mutex{Lease: lease.ID, session: session}, concurrency.NewMutex(session, prefix)
	if err := lock(mutex, ctx); err != nil {
		m.Unlock()
		return nil, err
	}
	m.IsOwner = mutex.IsOwner()
	return m, nil
}

// Unlock revokes the lease. If etcd does not respond, it leaves the lease to expire; Session.Close would wait for that.
func (m *Mutex) Unlock() {
	m.session.Orphan()
	RetryDelete(func(ctx context.Context) error {
		_, err := m.session.Client().Revoke(ctx, m.Lease)
		return err
	})
}

// RetryDelete calls del, which deletes a lock's lease or role, until it succeeds or 3 s have passed. etcd may
// refuse for a moment, because it has too many requests or elects a leader. If there is nothing
// left to delete, that counts as success.
func RetryDelete(del func(context.Context) error) {
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Second)
	defer cancel()
	pause := backoff.Backoff{Base: 50 * time.Millisecond, Max: time.Second, Jitter: 0.5}
	for {
		err := del(ctx)
		if err == nil || errors.Is(err, rpctypes.ErrLeaseNotFound) || errors.Is(err, rpctypes.ErrRoleNotFound) {
			return
		}
		if !sleep.For(ctx, pause.Next()) {
			return
		}
	}
}
