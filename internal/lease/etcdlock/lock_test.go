package etcdlock

import (
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/hactl/hactl/internal/lease"
	"github.com/hactl/hactl/test/etcdtest"
	"github.com/hactl/hactl/test/leasetest"
	"github.com/hactl/hactl/test/must"
)

func TestMain(m *testing.M) { etcdtest.VerifyTestMain(m) }

// A move does not end a pause, and replaces an earlier move.
func TestMoveLiftsNoPause(t *testing.T) {
	l := must.Get(dial(t, etcdtest.Shared(t)).Lock("paused"))(t)
	for _, step := range []struct {
		do     func() error
		err    error
		moveTo string
		paused bool
	}{
		{func() error { return l.Move(t.Context(), "m1", "test") }, nil, "m1", false},
		{func() error { return l.Move(t.Context(), "m2", "test") }, nil, "m2", false},
		{func() error { return l.Pause(t.Context(), "test") }, nil, "", true},
		{func() error { return l.Move(t.Context(), "m1", "test") }, ErrPaused, "", true},
		{func() error { return l.Unpause(t.Context()) }, nil, "", false},
		{func() error { return l.Move(t.Context(), "m1", "test") }, nil, "m1", false},
	} {
		err := step.do()
		rec, readErr := l.Read(t.Context())
		if !errors.Is(err, step.err) || readErr != nil || rec.MoveTo != step.moveTo || rec.Paused != step.paused {
			t.Errorf("%v, %v: %+v, want %+v", err, readErr, rec, step)
		}
	}
}

func dial(t *testing.T, cluster *etcdtest.Cluster) *Client {
	t.Helper()
	c := must.Get(Dial(Config{Endpoints: cluster.Endpoints(), TLS: cluster.TLS()}))(t)
	t.Cleanup(func() { _ = c.Close() })
	return c
}

// take returns the named lock, which holder has taken.
func take(t *testing.T, c *Client, name, holder string) (*Lock, lease.Held) {
	t.Helper()
	l := must.Get(c.Lock(name))(t)
	return l, must.Get(l.Take(t.Context(), read(t, l), claim(holder)))(t)
}

func read(t *testing.T, l *Lock) lease.Record {
	t.Helper()
	return must.Get(l.Read(t.Context()))(t)
}

func TestLockSuite(t *testing.T) {
	cluster := etcdtest.Start(t, 1, etcdtest.Options{TLS: true})
	c := dial(t, cluster)
	cl := cluster.Client()
	var n atomic.Int32
	leasetest.Suite(t, func(t *testing.T) (lease.Lock, leasetest.Orders) {
		l := must.Get(c.Lock(fmt.Sprintf("test-%d", n.Add(1))))(t)
		do := func(what string, f func() error) func() {
			return func() {
				if err := f(); err != nil {
					t.Fatalf("%s: %v", what, err)
				}
			}
		}
		return l, leasetest.Orders{
			Pause:   do("pause", func() error { return l.Pause(t.Context(), "test") }),
			Unpause: do("unpause", func() error { return l.Unpause(t.Context()) }),
			Move: func(to string) {
				do("move", func() error { return l.Move(t.Context(), to, "test") })()
			},
			Delete: do("delete", func() error {
				_, err := cl.Delete(t.Context(), l.prefix, clientv3.WithPrefix())
				return err
			}),
		}
	})
}

// A renewal that announces less than the TTL does not replace a newer one, however late it
// arrives. If it arrives twice, both succeed. After a restore, each renewal tells of it.
func TestALateQuickRenewalIsRefused(t *testing.T) {
	c := dial(t, etcdtest.Start(t, 1, etcdtest.Options{TLS: true}))
	l, taken := take(t, c, "late", "m1")
	const quick = 1300 * time.Millisecond
	stray := taken.Renewal(quick)
	must.Do(t, taken.Renewal(0)(t.Context()))
	if err := stray(t.Context()); !errors.Is(err, lease.ErrChanged) {
		t.Errorf("it was made before another renewal: %v, want %v", err, lease.ErrChanged)
	}
	if rec, err := l.Read(t.Context()); err != nil || rec.ValidFor != 0 {
		t.Errorf("after that: %+v, %v", rec, err)
	}
	next := taken.Renewal(quick)
	for range 2 {
		if err := next(t.Context()); err != nil {
			t.Error(err)
		}
	}
	if rec, err := l.Read(t.Context()); err != nil || rec.ValidFor != quick {
		t.Errorf("a quick renewal: %+v, %v", rec, err)
	}
	h := taken.(*held)
	h.from.Store++ // as if another etcd had been there when the lock was taken
	for _, validFor := range []time.Duration{0, quick} {
		if err := h.Renewal(validFor)(t.Context()); !errors.Is(err, lease.ErrRestored) {
			t.Errorf("a renewal for %v after a restore: %v, want %v", validFor, err, lease.ErrRestored)
		}
	}
	must.Do(t, taken.Release(t.Context(), lease.Release{}))
	if err := taken.Renewal(quick)(t.Context()); !errors.Is(err, lease.ErrLost) {
		t.Errorf("after the term: %v, want %v", err, lease.ErrLost)
	}
}
