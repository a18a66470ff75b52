package etcdlock

import (
	"context"
	"fmt"
	"testing"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hactl/hactl/internal/lease"
	"github.com/hactl/hactl/test/etcdtest"
	"github.com/hactl/hactl/test/must"
)

// etcd uses the same code for being too busy, which is temporary, and for being full, which is
// not.
func TestPermanent(t *testing.T) {
	for _, tc := range []struct {
		err  error
		want bool
	}{
		{rpctypes.ErrGRPCRequestTooManyRequests, false},
		{status.Error(codes.ResourceExhausted, "stream terminated by RST_STREAM with error code: ENHANCE_YOUR_CALM"), false},
		{rpctypes.ErrGRPCNoSpace, true},
		{rpctypes.ErrGRPCAuthOldRevision, false},
		{rpctypes.ErrGRPCDuplicateKey, true},
		{rpctypes.ErrGRPCPermissionDenied, true},
		{rpctypes.ErrGRPCLeaderChanged, false},
		{rpctypes.ErrGRPCTimeout, false},
		{rpctypes.ErrGRPCNotSupportedForLearner, false},
		{context.DeadlineExceeded, false},
	} {
		c := fake(2)
		_, err := askOnce(t.Context(), c, func(context.Context, *endpoint) (int, error) { return 0, tc.err })
		if err = fmt.Errorf("etcd: %w", err); permanent(err) != tc.want {
			t.Errorf("%v: permanent is %v", err, !tc.want)
		}
		_ = c.Close()
	}
}

// busy is an etcd that has too much to do for the first calls that write.
type busy struct {
	etcdserverpb.KVClient
	etcdserverpb.LeaseClient
	refuse int
}

func (b *busy) refused() error {
	if b.refuse == 0 {
		return nil
	}
	b.refuse--
	return rpctypes.ErrGRPCRequestTooManyRequests
}

func (b *busy) Txn(ctx context.Context, in *etcdserverpb.TxnRequest, opts ...grpc.CallOption) (*etcdserverpb.TxnResponse, error) {
	if err := b.refused(); err != nil {
		return nil, err
	}
	return b.KVClient.Txn(ctx, in, opts...)
}

func (b *busy) LeaseRevoke(ctx context.Context, in *etcdserverpb.LeaseRevokeRequest, opts ...grpc.CallOption) (*etcdserverpb.LeaseRevokeResponse, error) {
	if err := b.refused(); err != nil {
		return nil, err
	}
	return b.LeaseClient.LeaseRevoke(ctx, in, opts...)
}

// A release that a busy etcd refuses is repeated: else the others wait for a TTL.
func TestReleaseOutlastsABusyEtcd(t *testing.T) {
	c := dial(t, etcdtest.Shared(t))
	l, held := take(t, c, "busy", "a")
	p := must.Get(l.Register(t.Context(), Candidate{Name: "a", ID: "a"}, nil))(t)
	ep := c.endpoints[0]
	b := &busy{KVClient: ep.kv, LeaseClient: ep.lease, refuse: 3}
	ep.kv, ep.lease = b, b
	must.Do(t, held.Release(t.Context(), lease.Release{Reason: "test"}))
	if rec, err := l.Read(t.Context()); err != nil || !rec.Ended {
		t.Errorf("after the release: %+v, %v", rec, err)
	}
	b.refuse = 3
	must.Do(t, p.Withdraw(t.Context()))
	if info, err := Get(t.Context(), c, "busy", false); err != nil || len(info.Waiting) != 0 {
		t.Errorf("after the withdrawal: %+v, %v", info, err)
	}
}
