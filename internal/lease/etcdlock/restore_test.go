package etcdlock

import (
	"context"
	"errors"
	"os"
	"testing"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"github.com/hactl/hactl/internal/lease"
	"github.com/hactl/hactl/test/etcdtest"
	"github.com/hactl/hactl/test/must"
)

// An etcd that was restored to an older state uses the same revisions again. No holder or
// candidate from before the restore mistakes what it finds there for its own.
func TestRestoredEtcd(t *testing.T) {
	cluster := etcdtest.Start(t, 1, etcdtest.Options{})
	member, c := cluster.Members[0], dial(t, cluster)
	backup := t.TempDir()
	member.Stop()
	must.Do(t, os.CopyFS(backup, os.DirFS(member.Dir())))
	member.Restart()
	member.WaitServing()
	l, first := take(t, c, "restored", "first")
	seen, receipt := read(t, l), l.Receipt(first.Token())

	member.Kill()
	must.Do(t, errors.Join(os.RemoveAll(member.Dir()), os.CopyFS(member.Dir(), os.DirFS(backup))))
	member.Restart()
	member.WaitServing()
	if rec := read(t, l); !rec.Forgets(seen) {
		t.Errorf("%+v does not show that it is older than %+v", rec, seen)
	}
	_, second := take(t, c, "restored", "second")
	if now := read(t, l); second.Token() != first.Token() || now.Token != seen.Token || now.Beat != seen.Beat || now.Order != seen.Order {
		t.Fatalf("the revisions are not the same: %+v, %+v", now, seen)
	}
	if _, err := l.Take(t.Context(), seen, claim("third")); !errors.Is(err, lease.ErrChanged) {
		t.Errorf("a take that depends on a record from before the restore: %v", err)
	}
	if err := first.Renewal(0)(t.Context()); !errors.Is(err, lease.ErrLost) {
		t.Errorf("a renewal by the holder from before: %v", err)
	}
	if err := first.Release(t.Context(), lease.Release{}); err != nil {
		t.Error(err)
	}
	left, err := l.Resume(first.Token(), receipt, lease.Claim{}) // as the supervisor does after the holder's death
	must.Do(t, err)
	if err := left.Release(t.Context(), lease.Release{}); err != nil {
		t.Error(err)
	}
	if err := second.Renewal(0)(t.Context()); err != nil {
		t.Errorf("the current holder: %v", err)
	}
}

// A take that reaches a restored etcd says so, whichever copy of it is answered. Its claim stays: a
// release would hide the restore from the other candidates.
func TestATakeThatReachesARestoredEtcd(t *testing.T) {
	cluster := etcdtest.Start(t, 1, etcdtest.Options{})
	for name, before := range map[string]func(*lease.Record){
		"another-cluster":    func(seen *lease.Record) { seen.Store++ },
		"a-later-term":       func(seen *lease.Record) { seen.Epoch++ },
		"the-takes-revision": func(seen *lease.Record) { seen.Rev++ },
	} {
		for _, answered := range []string{"first", "second"} {
			c := dial(t, cluster)
			l := must.Get(c.Lock(name + "-" + answered))(t)
			seen := read(t, l)
			if answered == "second" {
				c.endpoints[0].kv = twice{c.endpoints[0].kv}
			}
			before(&seen)
			if _, err := l.Take(t.Context(), seen, claim("late")); !errors.Is(err, lease.ErrRestored) {
				t.Errorf("%s, the %s copy is answered: %v, want %v", name, answered, err, lease.ErrRestored)
			}
			if rec, err := l.Read(t.Context()); err != nil || rec.Ended || rec.Holder != "late" {
				t.Errorf("%s, after the %s copy: %+v, %v", name, answered, rec, err)
			}
		}
	}
}

// twice sends each transaction twice, and loses the first answer.
type twice struct{ etcdserverpb.KVClient }

func (k twice) Txn(ctx context.Context, req *etcdserverpb.TxnRequest, opts ...grpc.CallOption) (*etcdserverpb.TxnResponse, error) {
	if _, err := k.KVClient.Txn(ctx, req, opts...); err != nil {
		return nil, err
	}
	return k.KVClient.Txn(ctx, req, opts...)
}
