package etcdtest

import (
	"context"
	"errors"
	"os"
	"slices"
	"sync"
	"testing"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// pool has the members that the tests of this process share.
var pool struct {
	sync.Mutex
	open     bool
	idle     []*Member
	cleanups []func()
}

// Shared lends the test a cluster of one member without keys or leases. The package's tests use that member
// in turn; a further one starts only if all are in use. The package's TestMain must call VerifyTestMain.
//
// A test needs Start instead if it stops or reconfigures the member, depends on absolute revisions, or
// leaves a writer behind.
func Shared(tb testing.TB) *Cluster {
	tb.Helper()
	m := borrow(tb)
	m.tb = tb
	c := &Cluster{tb: tb, Members: []*Member{m}}
	client := c.Client()
	tb.Cleanup(func() {
		if tb.Failed() { // its writers may still run, so nobody else gets the member
			c.showLogs()
			return
		}
		if err := wipe(client); err != nil {
			tb.Fatalf("empty the shared member: %v", err)
		}
		pool.Lock()
		defer pool.Unlock()
		pool.idle = append(pool.idle, m)
	})
	return c
}

func borrow(tb testing.TB) *Member {
	tb.Helper()
	pool.Lock()
	defer pool.Unlock()
	if !pool.open {
		tb.Fatal("etcdtest.Shared needs etcdtest.VerifyTestMain")
	}
	if len(pool.idle) == 0 {
		return Start(poolTB{tb}, 1, Options{}).Members[0]
	}
	m := pool.idle[0]
	pool.idle = pool.idle[1:]
	return m
}

// wipe removes all leases and keys.
func wipe(client *clientv3.Client) error {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	all, err := client.Leases(ctx)
	if err != nil {
		return err
	}
	for _, l := range all.Leases {
		if _, err := client.Revoke(ctx, l.ID); err != nil && !errors.Is(err, rpctypes.ErrLeaseNotFound) {
			return err
		}
	}
	_, err = client.Delete(ctx, "", clientv3.WithPrefix())
	return err
}

// runWithPool runs the tests, and then stops the shared members.
func runWithPool(m *testing.M) int {
	pool.open = true
	code := m.Run()
	for _, cleanup := range slices.Backward(pool.cleanups) {
		cleanup()
	}
	return code
}

// poolTB gives the pool what a test would otherwise release at its end.
type poolTB struct{ testing.TB }

func (poolTB) Cleanup(f func()) { pool.cleanups = append(pool.cleanups, f) }

// Failed keeps the cleanups from logging to a test that has ended.
func (poolTB) Failed() bool { return false }

func (p poolTB) TempDir() string {
	dir, err := os.MkdirTemp("", "etcdtest")
	if err != nil {
		p.Fatal(err)
	}
	p.Cleanup(func() { _ = os.RemoveAll(dir) })
	return dir
}
