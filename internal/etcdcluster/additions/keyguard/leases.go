package keyguard

import (
	"context"
	"slices"
	"strings"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/server/v3/etcdserver"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcdconf"
	"github.com/hactl/hactl/internal/etcdcluster/internal/wire"
)

// OrgLeases is the organization in the certificates of clients that may only use the singletons' leases.
const OrgLeases = "hactl:leases"

// Leases refuses everything that a podmaster does not need to clients with OrgLeases.
type Leases struct {
	Config etcdconf.Config
	Server func() *etcdserver.EtcdServer // returns nil until the member has started
}

// Unary is the interceptor for calls.
func (l Leases) Unary(ctx context.Context, req any, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
	if limited(ctx) {
		if err := l.check(ctx, info.FullMethod, req); err != nil {
			return nil, err
		}
	}
	return handler(ctx, req)
}

// Stream is the interceptor for streams. It checks each message, since one stream carries many watches.
func (l Leases) Stream(srv any, ss grpc.ServerStream, info *grpc.StreamServerInfo, handler grpc.StreamHandler) error {
	if !limited(ss.Context()) {
		return handler(srv, ss)
	}
	method := info.FullMethod
	if method != etcdserverpb.Watch_Watch_FullMethodName && method != etcdserverpb.Lease_LeaseKeepAlive_FullMethodName {
		return l.refuse(method)
	}
	// A refusal ends the context, because a stream that is passed on to another member would otherwise stay open.
	ctx, end := context.WithCancelCause(ss.Context())
	defer end(nil)
	err := handler(srv, checkedStream{ss, ctx, func(req any) error {
		err := l.check(ctx, method, req)
		if err != nil {
			end(err)
		}
		return err
	}})
	if cause := context.Cause(ctx); status.Code(cause) == codes.PermissionDenied {
		return cause
	}
	return err
}

type checkedStream struct {
	grpc.ServerStream
	ctx   context.Context
	check func(req any) error
}

func (s checkedStream) Context() context.Context { return s.ctx }

func (s checkedStream) RecvMsg(m any) error {
	if err := s.ServerStream.RecvMsg(m); err != nil {
		return err
	}
	return s.check(m)
}

func limited(ctx context.Context) bool {
	return slices.Contains(wire.ClientSubject(ctx).Organization, OrgLeases)
}

func (l Leases) check(ctx context.Context, method string, req any) error {
	keys, err := touched(req, func(id int64) ([][]byte, error) { return leaseKeys(ctx, l.Server(), id) })
	if err == nil && !onlyLeases(keys) {
		return l.refuse(method)
	}
	return err
}

func (l Leases) refuse(method string) error {
	l.Config.Logger.Warn("a client that may only use leases was refused", "member", l.Config.Name, "method", method)
	return status.Errorf(codes.PermissionDenied, "hactl: a certificate with O=%s may only use the keys below %s", OrgLeases, layout.KeySingletons)
}

func onlyLeases(keys []wire.KeyRange) bool {
	leases := wire.Below(strings.TrimSuffix(layout.KeySingletons, "/"))
	return !slices.ContainsFunc(keys, func(r wire.KeyRange) bool { return !leases.Contains(r) })
}

// touched returns the keys that a request may read, compare, watch or write. A request of a kind that
// podmaster does not send counts as touching all keys, and so does any that a later etcd adds.
func touched(req any, keysOf func(lease int64) ([][]byte, error)) ([]wire.KeyRange, error) {
	switch r := req.(type) {
	case *etcdserverpb.RangeRequest:
		return []wire.KeyRange{span(r.Key, r.RangeEnd)}, nil
	case *etcdserverpb.TxnRequest:
		return append(readByTxn(r), writtenByTxn(r)...), nil
	case *etcdserverpb.WatchRequest:
		if w := r.GetCreateRequest(); w != nil {
			return []wire.KeyRange{span(w.Key, w.RangeEnd)}, nil
		}
		return nil, nil
	case *etcdserverpb.PutRequest, *etcdserverpb.DeleteRangeRequest, *etcdserverpb.LeaseRevokeRequest:
		return written(req, keysOf)
	case *etcdserverpb.LeaseGrantRequest, *etcdserverpb.LeaseKeepAliveRequest, *etcdserverpb.MemberListRequest:
		return nil, nil
	default:
		return []wire.KeyRange{{}}, nil
	}
}

func readByTxn(r *etcdserverpb.TxnRequest) []wire.KeyRange {
	var out []wire.KeyRange
	for _, c := range r.Compare {
		out = append(out, span(c.GetKey(), c.GetRangeEnd()))
	}
	for _, op := range slices.Concat(r.Success, r.Failure) {
		if get := op.GetRequestRange(); get != nil {
			out = append(out, span(get.Key, get.RangeEnd))
		} else if txn := op.GetRequestTxn(); txn != nil {
			out = append(out, readByTxn(txn)...)
		}
	}
	return out
}
