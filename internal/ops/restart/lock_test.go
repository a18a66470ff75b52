package restart

import (
	"context"
	"errors"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/hactl/hactl/test/etcdtest"
	"github.com/hactl/hactl/test/must"
)

func TestMain(m *testing.M) { etcdtest.VerifyTestMain(m) }

func TestOneHolder(t *testing.T) {
	etcd := etcdtest.Shared(t)
	m1, m2, m3 := etcd.Client(), etcd.Client(), etcd.Client()
	held := must.Get(Try(t.Context(), m1))(t)
	if _, err := Try(t.Context(), m2); !errors.Is(err, ErrTaken) {
		t.Fatalf("a second one: %v", err)
	}
	if owner := holds(t, m1, held); !owner {
		t.Error("Held is false for the holder")
	}
	held.setHolder(t.Context(), m1, "m1")
	if name := holder(t.Context(), m2); name != "m1" {
		t.Errorf("the holder is %q, want m1", name)
	}
	short, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
	defer cancel()
	if _, err := Wait(short, m3); !errors.Is(err, context.DeadlineExceeded) {
		t.Fatalf("a wait that is cut short: %v", err)
	}

	got := make(chan *Lock)
	go func() {
		l, err := Wait(t.Context(), m2)
		if err != nil {
			t.Error(err)
		}
		got <- l
	}()
	select {
	case <-got:
		t.Fatal("two holders")
	case <-time.After(300 * time.Millisecond):
	}
	held.Release()
	next := <-got
	if holds(t, m1, held) || !holds(t, m2, next) {
		t.Error("Held is not true for exactly the new holder")
	}
	if name := holder(t.Context(), m1); name != "" {
		t.Errorf("%q has released the lock, but is still recorded as its holder", name)
	}
	next.Release()
	// Neither the one that stopped waiting nor those that released the lock block it.
	last := must.Get(Try(t.Context(), m3))(t)
	last.Release()
}

func TestWithoutQuorum(t *testing.T) {
	etcd := etcdtest.Start(t, 1, etcdtest.Options{})
	client := etcd.Client()
	etcd.Members[0].Kill()
	ctx, cancel := context.WithTimeout(t.Context(), 500*time.Millisecond)
	defer cancel()
	if _, err := Try(ctx, client); err == nil || errors.Is(err, ErrTaken) {
		t.Errorf("without a quorum: %v, want another error than ErrTaken", err)
	}
}

func holds(t *testing.T, c *clientv3.Client, l *Lock) bool {
	t.Helper()
	return must.Get(c.Txn(t.Context()).If(l.Held()).Commit())(t).Succeeded
}

// A restart begins as soon as another master's ends. If that takes long, the user is told.
func TestTheNextRestart(t *testing.T) {
	etcd := etcdtest.Shared(t)
	other := must.Get(Try(t.Context(), etcd.Client()))(t)
	own := etcd.Client()
	if _, err := TryFor(t.Context(), own, time.Millisecond); !errors.Is(err, ErrTaken) {
		t.Errorf("while another master restarts: %v", err)
	}
	time.AfterFunc(100*time.Millisecond, other.Release)
	lock := must.Get(TryFor(t.Context(), own, time.Minute))(t)
	lock.Release()
}
