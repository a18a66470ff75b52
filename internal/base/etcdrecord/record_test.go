package etcdrecord_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/hactl/hactl/internal/base/backoff"
	"github.com/hactl/hactl/internal/base/etcdrecord"
	"github.com/hactl/hactl/test/etcdtest"
	"github.com/hactl/hactl/test/must"
)

func TestMain(m *testing.M) { etcdtest.VerifyTestMain(m) }

func counter(client *clientv3.Client) etcdrecord.Key[int] {
	return etcdrecord.Key[int]{KV: client, Name: "/counter", What: "the counter"}
}

func TestWritesAreConditional(t *testing.T) {
	ctx, client := t.Context(), etcdtest.Shared(t).Client()
	k := counter(client)
	first := must.Get(k.PutIf(ctx, k.At(0), 1))(t)
	if _, err := k.PutIf(ctx, k.At(0), 2); !errors.Is(err, etcdrecord.ErrChanged) {
		t.Errorf("created twice: %v", err)
	}
	got, err := k.Update(ctx, func(n *int, revision int64) error {
		if *n++; revision == first {
			return k.Put(ctx, 10) // somebody else is faster
		}
		return nil
	})
	if got != 11 || err != nil {
		t.Errorf("an update that lost a race: %d, %v", got, err)
	}
	if err := k.DeleteIf(ctx, k.At(first)); !errors.Is(err, etcdrecord.ErrChanged) {
		t.Errorf("deleted what has changed: %v", err)
	}
	e, err := k.Get(ctx)
	if e.Value != 11 || e.Cluster == 0 || err != nil {
		t.Errorf("read %+v, %v", e, err)
	}
	must.Do(t, k.DeleteIf(ctx, k.At(e.Revision)))
	if e, err := k.Get(ctx); e.Value != 0 || e.Revision != 0 || err != nil {
		t.Errorf("after the deletion: %+v, %v", e, err)
	}
	must.Get(client.Put(ctx, k.Name, "rubbish"))(t)
	if _, err := k.Update(ctx, func(*int, int64) error { return nil }); err == nil {
		t.Error("a value that cannot be decoded was overwritten")
	}
}

// follower is the other end of a Follow, which waits in each call until the test answers it.
type follower struct {
	*testing.T
	calls   chan call
	answers chan bool
}

type call struct {
	value int
	err   error
}

func follow(t *testing.T, client *clientv3.Client) follower {
	f, k := follower{t, make(chan call), make(chan bool)}, counter(client)
	k.Timeout = time.Second
	ctx, ended := t.Context(), make(chan struct{})
	go func() {
		defer close(ended)
		k.Follow(ctx, client, backoff.Backoff{Base: time.Millisecond, Max: time.Second}, func(n int, err error) bool {
			select {
			case f.calls <- call{n, err}:
			case <-ctx.Done():
			}
			select {
			case again := <-f.answers:
				return again
			case <-ctx.Done():
				return false
			}
		})
	}()
	t.Cleanup(func() { <-ended })
	return f
}

// await answers calls until one is wanted, and leaves that one unanswered. It gives up before a watch would
// expire, which would hide that it has missed something.
func (f follower) await(what string, wanted func(call) bool) {
	f.Helper()
	ctx, cancel := context.WithTimeout(f.Context(), 50*time.Second)
	defer cancel()
	for {
		select {
		case c := <-f.calls:
			if wanted(c) {
				return
			}
			f.answers <- false
		case <-ctx.Done():
			f.Fatalf("Follow did not pass %s", what)
		}
	}
}

func is(n int) func(call) bool { return func(c call) bool { return c.value == n && c.err == nil } }

func TestFollowSurvivesACompaction(t *testing.T) {
	ctx, client := t.Context(), etcdtest.Start(t, 1, etcdtest.Options{}).Client()
	k := counter(client)
	must.Do(t, k.Put(ctx, 1))
	f := follow(t, client)
	f.await("the first value", is(1)) // it has read, and does not watch yet
	must.Do(t, k.Put(ctx, 2))
	must.Do(t, k.Put(ctx, 3))
	e := must.Get(k.Get(ctx))(t)
	must.Get(client.Compact(ctx, e.Revision))(t)
	f.answers <- false
	f.await("the compaction", func(c call) bool { return errors.Is(c.err, rpctypes.ErrCompacted) })
	f.answers <- false
	f.await("the last value", is(3))
	f.answers <- true
	f.await("that value again, as it was asked to", is(3))
	f.answers <- false
	must.Do(t, k.Put(ctx, 4))
	f.await("a later value", is(4))
}

func TestFollowSurvivesALostConnection(t *testing.T) {
	ctx, etcd := t.Context(), etcdtest.Start(t, 1, etcdtest.Options{})
	client := etcd.Client()
	k := counter(client)
	f := follow(t, client)
	must.Do(t, k.Put(ctx, 1))
	f.await("the first value", is(1))
	etcd.Members[0].Stop()
	f.answers <- true
	f.await("that etcd is unreachable", func(c call) bool { return c.err != nil })
	etcd.Members[0].Restart()
	must.Do(t, k.Put(ctx, 2))
	f.answers <- false
	f.await("what was written meanwhile", is(2))
	f.answers <- false
	must.Do(t, k.Put(ctx, 3))
	f.await("a value from the watch", is(3))
	f.answers <- false
	etcd.Members[0].Stop()
	etcd.Members[0].Restart()
	must.Do(t, k.Put(ctx, 4))
	f.await("a value after the watch was cut", is(4))
}
