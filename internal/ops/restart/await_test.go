package restart

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/hactl/hactl/test/etcdtest"
)

// request asks for a restart of etcd, and sees the given members at each look, the last ones forever.
func request(client *clientv3.Client, self string, looks ...string) Request {
	return Request{Client: client, Self: self, Part: Etcd, Waiting: func(string) {}, Look: func(context.Context) (View, error) {
		v := answer{masters: looks[0]}.view(Etcd)
		if len(looks) > 1 {
			looks = looks[1:]
		}
		return v, nil
	}}
}

// If etcd is out of space, a larger quota helps, but needs a restart. Each member gets the lock,
// and never two at the same time.
func TestAwaitWithoutSpace(t *testing.T) {
	etcd := etcdtest.Start(t, 3, etcdtest.Options{Quota: 2 << 20})
	etcd.Fill(t)
	held, err := Await(t.Context(), request(etcd.Client(), m1, "+++"))
	if err != nil || held == nil {
		t.Fatalf("the first: %v, %v", held, err)
	}
	short, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	if _, err := Await(short, request(etcd.Client(), m2, "+++")); err == nil || !errors.Is(short.Err(), context.DeadlineExceeded) {
		t.Errorf("the second during the first: %v", err)
	}
	held.Release()
	next, err := Await(t.Context(), request(etcd.Client(), m2, "+++"))
	if err != nil || next == nil {
		t.Fatalf("the second: %v, %v", next, err)
	}
	next.Release()
}

func TestAwaitWaitsForTheRule(t *testing.T) {
	client := etcdtest.Shared(t).Client()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	r := request(client, m1, "++-")
	r.Waiting = func(why string) {
		if strings.Contains(why, m3) {
			cancel()
		}
	}
	if _, err := Await(ctx, r); err == nil || !strings.Contains(err.Error(), m3) {
		t.Errorf("while m3 is down: %v", err)
	}
	if taken, err := Taken(t.Context(), client); taken || err != nil {
		t.Errorf("after giving up, the lock is taken: %v, %v", taken, err)
	}
	lock, err := Await(t.Context(), request(client, m1, "++-", "+++"))
	if err != nil || lock == nil {
		t.Fatalf("when m3 is back: %v, %v", lock, err)
	}
	defer lock.Release()
	if got := holder(t.Context(), client); got != m1 {
		t.Errorf("the holder is %q", got)
	}
}

// A failed read alone does not prove that there is no quorum to lose, and neither does an interruption.
func TestAwaitWithoutReads(t *testing.T) {
	client := etcdtest.Shared(t).Client()
	client.KV = failingReads{client.KV}
	r, waits := request(client, m1, "++-", "~--"), 0
	r.Waiting = func(string) { waits++ }
	if lock, err := Await(t.Context(), r); lock != nil || err != nil || waits != 1 {
		t.Errorf("got %v, %v after %d waits; want no lock, once our member has lost its leader", lock, err, waits)
	}
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := Await(ended, r); err == nil {
		t.Error("an interrupted command may restart")
	}
}

type failingReads struct{ clientv3.KV }

func (failingReads) Get(context.Context, string, ...clientv3.OpOption) (*clientv3.GetResponse, error) {
	return nil, context.DeadlineExceeded
}

// m1 waits for m3, whose repair needs the lock. Then m3 fails again, just after m1 has seen it healthy.
func TestAwaitLetsTheRepairPass(t *testing.T) {
	client := etcdtest.Shared(t).Client()
	r := request(client, m1, "++-", "++-", "+++", "++-", "+++")
	look, locked := r.Look, ""
	r.patience = time.Nanosecond
	r.Look = func(ctx context.Context) (View, error) {
		repair, err := Try(ctx, client)
		repair.Release()
		if locked += map[bool]string{true: "L", false: "-"}[errors.Is(err, ErrTaken)]; len(locked) > 10 {
			t.Fatal("it waits forever")
		}
		return look(ctx)
	}
	lock, err := Await(t.Context(), r)
	defer lock.Release()
	if want := "L--L-L"; lock == nil || err != nil || locked != want {
		t.Errorf("got %v, %v; the lock at each look: %s, want %s", lock, err, locked, want)
	}
}

// Reads fail just when m3 is back. Another master that stepped aside may have the lock by then.
func TestAwaitReturnsToTheLock(t *testing.T) {
	client := etcdtest.Shared(t).Client()
	r := request(client, m1, "++-", "+++")
	working, waits := client.KV, 0
	r.patience = time.Nanosecond
	r.Waiting = func(why string) {
		if waits++; strings.Contains(why, m3) {
			client.KV = failingReads{working}
		} else if waits > 3 {
			client.KV = working
		}
	}
	lock, err := Await(t.Context(), r)
	if lock.Release(); lock == nil || err != nil {
		t.Errorf("got %v, %v", lock, err)
	}
}

// A short refusal is usual after another master's restart, and does not cost the place in the queue.
func TestAwaitKeepsItsPlace(t *testing.T) {
	client := etcdtest.Shared(t).Client()
	r := request(client, m1, "++-", "++-", "+++")
	look := r.Look
	r.patience = time.Hour
	r.Look = func(ctx context.Context) (View, error) {
		if got := holder(ctx, client); got != m1 {
			t.Errorf("the holder is %q", got)
		}
		return look(ctx)
	}
	lock, err := Await(t.Context(), r)
	if lock.Release(); lock == nil || err != nil {
		t.Errorf("got %v, %v", lock, err)
	}
}
