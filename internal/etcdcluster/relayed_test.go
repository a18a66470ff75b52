package etcdcluster

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hactl/hactl/internal/etcdcluster/relay"
)

// A master that was recovered alone keeps its address, and the old cluster's detours must not end there.
func TestNoDetourLeadsIntoAnotherCluster(t *testing.T) {
	t.Parallel()
	ours, theirs := newMasters(t, 1), newMasters(t, 1)
	startAll(ours)
	startAll(theirs)
	m, conn := ours[0].member, theirs[0].client().ActiveConnection()
	if err := m.tryHelper(within(t), conn); err == nil {
		t.Error("a member of another cluster may help")
	}
	// A connection that was made again, in the middle of a detour:
	if _, err := relay.Call(m.marked(within(t)), conn, pb.KV_Put_FullMethodName, &pb.PutRequest{Key: []byte("k")}); !errors.Is(err, relay.ErrNotSent) {
		t.Errorf("a write: %v", err)
	}
	watch, err := pb.NewWatchClient(conn).Watch(m.marked(within(t)))
	if err == nil {
		_, err = watch.Recv()
	}
	if !errors.Is(err, relay.ErrNotSent) {
		t.Errorf("a watch: %v", err)
	}
}

// The first proposal is refused, perhaps because the second has taken effect, and the second times out
// with a code after which the client would send the write once more.
func TestARepeatedWriteIsNotRepeatedByItsClient(t *testing.T) {
	t.Parallel()
	r := &fakeRaft{lead: 2, notify: make(chan struct{})}
	g := newRepeater(r, &store{}, func(time.Duration) {})
	repeated, refused := make(chan struct{}), make(chan struct{})
	g.certain = func(w *pending, a reply) reply {
		close(refused)
		return w.certain(a)
	}
	var attempts atomic.Int32
	_, err := g.do(t.Context(), put("a", 7), func(context.Context, any) (any, error) {
		if attempts.Add(1) == 1 {
			r.elect(3)
			<-repeated
			return &pb.TxnResponse{}, nil
		}
		close(repeated)
		<-refused
		return nil, context.DeadlineExceeded
	})
	if status.Code(err) != codes.Unavailable {
		t.Errorf("the client gets %v", err)
	}
}
