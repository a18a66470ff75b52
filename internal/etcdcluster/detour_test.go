package etcdcluster

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hactl/hactl/internal/base/testwait"
	"github.com/hactl/hactl/internal/config/layout"
)

// hold prevents a defragmentation of m from ending until release is called, by reading the
// database.
func (m *master) hold() (release func()) {
	m.tb.Helper()
	s := m.member.server.Load().Backend().Snapshot()
	return func() { _ = s.Close() }
}

// defragment starts a defragmentation like any client, and returns when the database is locked.
func (m *master) defragment(cl *clientv3.Client) (ended chan error) {
	m.tb.Helper()
	ended = make(chan error, 1)
	go func() {
		_, err := cl.Defragment(context.Background(), m.cfg.ClientURL)
		ended <- err
	}()
	testwait.For(m.tb, "the defragmentation of "+m.cfg.Name, patience, func() error {
		select {
		case err := <-ended:
			m.tb.Fatalf("it ended: %v", err)
		default:
		}
		if made, err := filepath.Glob(filepath.Join(m.cfg.DataDir, "member/snap/db.tmp.*")); len(made) == 0 {
			return errors.Join(errors.New("not begun"), err)
		}
		return nil
	})
	return ended
}

// An API server uses only its own member. While that is defragmented, whether or not it was the
// leader, the API server reads, writes and watches as before.
func TestClientsNoticeNoDefragmentation(t *testing.T) {
	t.Parallel()
	ms, ls, _ := tlsMasters(t, 3)
	startAll(ms)
	for i, m := range ms {
		s := m.member.server.Load()
		led := s.Leader() == s.MemberID()
		cl, ctx := clientWith(t, m, ls[i], "apiserver-etcd-client"), within(t)
		lease, err := cl.Grant(ctx, 60)
		if err != nil {
			t.Fatal(err)
		}
		seen := cl.Watch(clientv3.WithRequireLeader(ctx), "/registry/pods/", clientv3.WithPrefix(), clientv3.WithCreatedNotify())
		<-seen
		if _, err := cl.Put(ctx, "/registry/pods/a", "before"); err != nil {
			t.Fatal(err)
		}
		wantEvent(t, seen, "before")

		release := m.hold()
		ended := m.defragment(cl)
		if i == 0 {
			otherLeads(t, ms, m, ls[0])
		}
		put, err := cl.Put(ctx, "/registry/pods/a", "during", clientv3.WithLease(lease.ID))
		if err != nil {
			t.Fatalf("write through %s while it is defragmented: %v", m.cfg.Name, err)
		}
		wantEvent(t, seen, "during")
		got, err := cl.Get(ctx, "/registry/pods/a", clientv3.WithSerializable())
		if err != nil || len(got.Kvs) != 1 || got.Kvs[0].ModRevision != put.Header.Revision {
			t.Errorf("read through %s: %v, %v", m.cfg.Name, got, err)
		}
		if _, err := cl.KeepAliveOnce(ctx, lease.ID); err != nil {
			t.Errorf("keep a lease alive through %s: %v", m.cfg.Name, err)
		}
		// The member still votes and says so. The status is its own, and not that of the other
		// member.
		st, err := cl.Status(ctx, m.cfg.ClientURL)
		if err != nil || st.Header.MemberId != uint64(s.MemberID()) || st.Leader == 0 {
			t.Errorf("status of %s: %v, %v", m.cfg.Name, st, err)
		}
		if led && st.Leader == st.Header.MemberId {
			t.Errorf("%s still leads", m.cfg.Name)
		}
		// Neither this member nor the one that answers for it can be defragmented now.
		refusing := []*master{m}
		for _, other := range ms {
			if i == 0 && other.member.detour.helping.Load() > 0 { // once, since this takes a second
				refusing = append(refusing, other)
			}
		}
		for _, other := range refusing { // one that is asked needs the help of another for a moment
			if _, err := clientWith(t, other, ls[0], "etcd/healthcheck-client").Defragment(ctx, other.cfg.ClientURL); status.Code(err) != codes.FailedPrecondition {
				t.Errorf("%s beside %s: %v", other.cfg.Name, m.cfg.Name, err)
			}
		}
		// Through the detour our own client may not write more than otherwise.
		if _, err := clientWith(t, m, ls[i], "etcd/healthcheck-client").Put(ctx, "/registry/pods/b", ""); !denied(err) {
			t.Errorf("hactl's client writes Kubernetes' keys by a detour: %v", err)
		}
		release()
		if err := <-ended; err != nil {
			t.Fatalf("defragment %s: %v", m.cfg.Name, err)
		}
		if dest := m.member.detour.current(); dest.to != nil {
			t.Error("clients did not come back")
		}
		if _, err := cl.Put(ctx, "/registry/pods/a", "after"); err != nil {
			t.Fatal(err)
		}
		wantEvent(t, seen, "after")
	}
}

// otherLeads moves the leadership to another member than m and the present leader.
func otherLeads(t *testing.T, ms []*master, m *master, l layout.Layout) {
	t.Helper()
	var leader, next *master
	for _, o := range ms {
		if s := o.member.server.Load(); s.Leader() == s.MemberID() {
			leader = o
		} else if o != m {
			next = o
		}
	}
	if _, err := clientWith(t, leader, l, "etcd/healthcheck-client").MoveLeader(within(t), uint64(next.member.server.Load().MemberID())); err != nil {
		t.Fatal(err)
	}
}

func wantEvent(t *testing.T, seen clientv3.WatchChan, value string) {
	t.Helper()
	for {
		select {
		case r, ok := <-seen:
			if !ok || r.Err() != nil {
				t.Fatalf("the watch ended: %v", r.Err())
			}
			if len(r.Events) == 0 {
				continue
			}
			if len(r.Events) != 1 || string(r.Events[0].Kv.Value) != value {
				t.Fatalf("the watch saw %v, want %q", r.Events, value)
			}
			return
		case <-time.After(patience):
			t.Fatalf("the watch never saw %q", value)
		}
	}
}

// While a snapshot is being read, a defragmentation would have to wait for its last byte, and
// all clients with it.
func TestNoDefragmentationBesideASnapshot(t *testing.T) {
	t.Parallel()
	ms := newMasters(t, 1)
	startAll(ms)
	m, cl := ms[0], ms[0].client()
	for i := range 4 { // more than the connection buffers without a reader
		mustPut(t, m, fmt.Sprint(i), string(make([]byte, 1<<20)))
	}
	ctx, cancel := context.WithCancel(within(t))
	defer cancel()
	snapshot, err := cl.Snapshot(ctx)
	if err != nil {
		t.Fatal(err)
	}
	testwait.For(t, "the snapshot", patience, func() error {
		if m.member.detour.snapshots.Load() == 0 {
			return errors.New("not begun")
		}
		return nil
	})
	if _, err := cl.Defragment(within(t), m.cfg.ClientURL); status.Code(err) != codes.FailedPrecondition {
		t.Errorf("beside a snapshot: %v", err)
	}
	cancel()
	_ = snapshot.Close()
	testwait.For(t, "a defragmentation", patience, func() error {
		_, err := cl.Defragment(within(t), m.cfg.ClientURL)
		return err
	})
}

func TestRoutes(t *testing.T) {
	for method, want := range map[string]callKind{
		"/etcdserverpb.KV/Range": forwarded, "/etcdserverpb.KV/Txn": forwarded, "/etcdserverpb.KV/RangeStream": forwarded, "/etcdserverpb.Lease/LeaseGrant": forwarded,
		"/etcdserverpb.Watch/Watch": reopened, "/etcdserverpb.Lease/LeaseKeepAlive": reopened, "/etcdserverpb.Maintenance/Snapshot": forwarded,
		"/etcdserverpb.Maintenance/Status": local, "/etcdserverpb.Maintenance/Defragment": local, "/etcdserverpb.Maintenance/MoveLeader": local,
		"/etcdserverpb.Maintenance/HashKV": local, "/grpc.health.v1.Health/Check": local, "nonsense": local,
	} {
		if got := callKindOf(method); got != want {
			t.Errorf("%s: %v, want %v", method, got, want)
		}
	}
}
