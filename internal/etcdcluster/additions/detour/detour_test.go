package detour

import (
	"context"
	"errors"
	"fmt"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/additions/relay"
	"github.com/hactl/hactl/test/membertest"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

// An API server uses only its own member. While that is defragmented, whether or not it was the
// leader, the API server reads, writes and watches as before.
func TestClientsNoticeNoDefragmentation(t *testing.T) {
	t.Parallel()
	ms, ls, _ := membertest.TLSMasters(t, 3)
	membertest.StartAll(membertest.MakeCalm(ms))
	for i, m := range ms {
		s := m.Server()
		led := s.Leader() == s.MemberID()
		cl, ctx := membertest.ClientWith(t, m, ls[i], "apiserver-etcd-client"), membertest.Within(t)
		lease := must.Get(cl.Grant(ctx, 60))(t)
		seen := cl.Watch(clientv3.WithRequireLeader(ctx), "/registry/pods/", clientv3.WithPrefix(), clientv3.WithCreatedNotify())
		<-seen
		must.Get(cl.Put(ctx, "/registry/pods/a", "before"))(t)
		membertest.WantEvent(t, seen, "before")

		release := m.Hold()
		ended := m.Defragment(cl)
		if i == 0 {
			otherLeads(t, ms, m, ls[0])
		}
		put, err := cl.Put(ctx, "/registry/pods/a", "during", clientv3.WithLease(lease.ID))
		if err != nil {
			t.Fatalf("write through %s while it is defragmented: %v", m.Cfg.Name, err)
		}
		membertest.WantEvent(t, seen, "during")
		got, err := cl.Get(ctx, "/registry/pods/a", clientv3.WithSerializable())
		if err != nil || len(got.Kvs) != 1 || got.Kvs[0].ModRevision != put.Header.Revision {
			t.Errorf("read through %s: %v, %v", m.Cfg.Name, got, err)
		}
		stream := must.Get(cl.GetStream(ctx, "/registry/pods/", clientv3.WithPrefix()))(t)
		if all, err := clientv3.GetStreamToGetResponse(stream); err != nil || len(all.Kvs) != 1 || all.Kvs[0].ModRevision != put.Header.Revision {
			t.Errorf("stream a list through %s: %v, %v", m.Cfg.Name, all, err)
		}
		if _, err := cl.KeepAliveOnce(ctx, lease.ID); err != nil {
			t.Errorf("keep a lease alive through %s: %v", m.Cfg.Name, err)
		}
		// The member still votes and says so. The status is its own, and not that of the other
		// member.
		st, err := cl.Status(ctx, m.Cfg.ClientURL)
		if err != nil || st.Header.MemberId != uint64(s.MemberID()) || st.Leader == 0 {
			t.Errorf("status of %s: %v, %v", m.Cfg.Name, st, err)
		}
		if led && st.Leader == st.Header.MemberId {
			t.Errorf("%s still leads", m.Cfg.Name)
		}
		// Neither this member nor the one that answers for it can be defragmented now.
		refusing := []*membertest.Master{m}
		for _, other := range ms {
			if i == 0 && other != m && uint64(other.Server().MemberID()) == put.Header.MemberId { // once, since this takes a second
				refusing = append(refusing, other)
			}
		}
		for _, other := range refusing { // one that is asked needs the help of another for a moment
			if _, err := membertest.ClientWith(t, other, ls[0], "etcd/healthcheck-client").Defragment(ctx, other.Cfg.ClientURL); status.Code(err) != codes.FailedPrecondition {
				t.Errorf("%s beside %s: %v", other.Cfg.Name, m.Cfg.Name, err)
			}
		}
		// Through the detour our own client may not write more than otherwise.
		if _, err := membertest.ClientWith(t, m, ls[i], "etcd/healthcheck-client").Put(ctx, "/registry/pods/b", ""); !membertest.Denied(err) {
			t.Errorf("hactl's client writes Kubernetes' keys by a detour: %v", err)
		}
		release()
		if err := <-ended; err != nil {
			t.Fatalf("defragment %s: %v", m.Cfg.Name, err)
		}
		if put, err = cl.Put(ctx, "/registry/pods/a", "after"); err != nil {
			t.Fatal(err)
		}
		if put.Header.MemberId != uint64(s.MemberID()) {
			t.Error("clients did not come back")
		}
		membertest.WantEvent(t, seen, "after")
	}
}

// otherLeads moves the leadership to another member than m and the present leader.
func otherLeads(t *testing.T, ms []*membertest.Master, m *membertest.Master, l layout.Layout) {
	t.Helper()
	var leader, next *membertest.Master
	for _, o := range ms {
		if s := o.Server(); s.Leader() == s.MemberID() {
			leader = o
		} else if o != m {
			next = o
		}
	}
	must.Get(membertest.ClientWith(t, leader, l, "etcd/healthcheck-client").MoveLeader(membertest.Within(t), uint64(next.Server().MemberID())))(t)
}

// While a snapshot is being read, a defragmentation would have to wait for its last byte, and
// all clients with it.
func TestNoDefragmentationBesideASnapshot(t *testing.T) {
	t.Parallel()
	m := membertest.Sole(t)
	cl := m.Client()
	for i := range 4 { // more than the connection buffers without a reader
		membertest.MustPut(t, m, fmt.Sprint(i), string(make([]byte, 1<<20)))
	}
	ctx, cancel := context.WithCancel(membertest.Within(t))
	defer cancel()
	snapshot := must.Get(cl.Snapshot(ctx))(t)
	must.Get(snapshot.Read(make([]byte, 1)))(t) // now it has begun
	if _, err := cl.Defragment(membertest.Within(t), m.Cfg.ClientURL); status.Code(err) != codes.FailedPrecondition {
		t.Errorf("beside a snapshot: %v", err)
	}
	cancel()
	_ = snapshot.Close()
	testwait.For(t, "a defragmentation", membertest.Patience, func() error {
		_, err := cl.Defragment(membertest.Within(t), m.Cfg.ClientURL)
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

func TestASlowMemberSendsItsOwnSnapshot(t *testing.T) {
	for method, bypassed := range map[string]bool{
		pb.KV_Txn_FullMethodName: true, pb.Watch_Watch_FullMethodName: true,
		pb.Maintenance_Snapshot_FullMethodName: false, pb.Cluster_MemberList_FullMethodName: false,
	} {
		for mark, want := range map[string]bool{detourMark: true, bypassMark: bypassed} {
			if got := newDestination(new(grpc.ClientConn), mark).forwards(t.Context(), method); got != want {
				t.Errorf("%s with %s is forwarded: %v", method, mark, got)
			}
		}
	}
}

// A master that was recovered alone keeps its address, and the old cluster's detours must not end there.
func TestNoDetourLeadsIntoAnotherCluster(t *testing.T) {
	t.Parallel()
	ours, theirs := membertest.NewMasters(t, 1), membertest.NewMasters(t, 1)
	membertest.StartAll(ours)
	membertest.StartAll(theirs)
	d, conn := New(ours[0].Cfg, ours[0].Server, nil), theirs[0].Client().ActiveConnection()
	if err := d.tryHelper(membertest.Within(t), conn, detourMark); err == nil {
		t.Error("a member of another cluster may help")
	}
	// A connection that was made again, in the middle of a detour:
	marked := d.marked(membertest.Within(t), detourMark)
	if _, err := relay.Call(marked, conn, pb.KV_Put_FullMethodName, &pb.PutRequest{Key: []byte("k")}); !errors.Is(err, relay.ErrNotSent) {
		t.Errorf("a write: %v", err)
	}
	watch, err := pb.NewWatchClient(conn).Watch(marked)
	if err == nil {
		_, err = watch.Recv()
	}
	if !errors.Is(err, relay.ErrNotSent) {
		t.Errorf("a watch: %v", err)
	}
}
