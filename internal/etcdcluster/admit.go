package etcdcluster

import (
	"cmp"
	"context"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/etcdcluster/additions/keyguard"
	"github.com/hactl/hactl/internal/mesh/clusterid"
)

// compareWait is how long clients wait until a restarted member has been compared with the
// others. If no majority answers, or has the same data, this member must serve all the same.
const compareWait = 3 * time.Second

// errNotCompared tells a client to try another member.
var errNotCompared = status.Error(codes.Unavailable, "hactl: this member is not yet compared with the others")

// admits reports whether a call may be answered now. Calls that return none of the member's data
// are answered even before the comparison.
func (m *Member) admits(method string) bool {
	return m.admitted.Load() || method == "/etcdserverpb.Maintenance/Status" || method == "/etcdserverpb.Maintenance/HashKV" ||
		method == "/etcdserverpb.Cluster/MemberList" || strings.HasPrefix(method, "/grpc.health.")
}

// awaitAdmission makes a call wait for the comparison, which usually takes milliseconds,
// because kube-apiserver would pass an error on to its own client. After compareWait it returns
// an error.
func (m *Member) awaitAdmission(ctx context.Context, method string) error {
	if err := m.admitCluster(ctx); err != nil || m.admits(method) {
		return err
	}
	limited, cancel := context.WithTimeout(ctx, compareWait)
	defer cancel()
	for range sleep.Ticks(limited, 10*time.Millisecond) {
		if m.admits(method) {
			return nil
		}
	}
	return cmp.Or(ctx.Err(), errNotCompared)
}

func (m *Member) admitCall(ctx context.Context, req any, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
	if err := m.awaitAdmission(ctx, info.FullMethod); err != nil {
		return nil, err
	}
	return handler(ctx, req)
}

func (m *Member) admitStream(srv any, ss grpc.ServerStream, info *grpc.StreamServerInfo, handler grpc.StreamHandler) error {
	if err := m.awaitAdmission(ss.Context(), info.FullMethod); err != nil {
		return err
	}
	return handler(srv, ss)
}

// answerWhileStopping refuses calls to a member that was just removed, or is stopping, because
// etcd panics if it is asked for its status then.
func (m *Member) answerWhileStopping(ctx context.Context, req any, _ *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (resp any, err error) {
	if m.isStopping() {
		return nil, rpctypes.ErrGRPCStopped
	}
	defer func() {
		if r := recover(); r != nil {
			if !m.isStopping() {
				panic(r)
			}
			resp, err = nil, rpctypes.ErrGRPCStopped
		}
	}()
	return handler(ctx, req)
}

// isStopping reports whether the member was removed, or its server is stopping.
func (m *Member) isStopping() bool {
	s := m.server.Load()
	if s == nil {
		return false
	}
	select {
	case <-s.StoppingNotify():
		return true
	default:
		return !s.IsMemberExist(s.MemberID())
	}
}

// interceptors returns the interceptors for all calls, with the outermost first.
func (m *Member) interceptors() []grpc.ServerOption {
	leases := keyguard.Leases{Config: m.cfg, Server: m.Server} // before the detour, which uses the member's own certificate
	return []grpc.ServerOption{
		grpc.ChainUnaryInterceptor(m.answerWhileStopping, m.admitCall, leases.Unary, keyguard.New(m.cfg, m.Server), m.gray.Unary, m.detour.Unary, m.repeat.Unary),
		grpc.ChainStreamInterceptor(m.admitStream, leases.Stream, m.detour.Stream),
	}
}

// admitCluster refuses a call that is meant for another generation of the cluster.
func (m *Member) admitCluster(ctx context.Context) error {
	s := m.server.Load()
	if s == nil {
		return nil
	}
	return clusterid.Admit(ctx, uint64(s.Cluster().ID()))
}
