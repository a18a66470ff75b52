package keyguard

import (
	"context"
	"errors"
	"slices"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/server/v3/etcdserver"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
	"go.etcd.io/etcd/server/v3/lease"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hactl/hactl/internal/etcdcluster/etcdconf"
	"github.com/hactl/hactl/internal/etcdcluster/internal/wire"
)

// ranges returns the API servers' keys.
func ranges(k etcdconf.KubernetesKeys) []wire.KeyRange {
	return []wire.KeyRange{wire.Below(k.Dir()), wire.OneKey([]byte("compact_rev_key"))}
}

// hasAny reports whether any of the API servers' keys is in keys.
func hasAny(k etcdconf.KubernetesKeys, keys []wire.KeyRange) bool {
	return slices.ContainsFunc(ranges(k), func(own wire.KeyRange) bool { return slices.ContainsFunc(keys, own.Overlaps) })
}

// written returns the keys that a call may write or delete. keysOf returns those of an etcd
// lease.
func written(req any, keysOf func(lease int64) ([][]byte, error)) ([]wire.KeyRange, error) {
	switch r := req.(type) {
	case *etcdserverpb.PutRequest:
		return []wire.KeyRange{wire.OneKey(r.Key)}, nil
	case *etcdserverpb.DeleteRangeRequest:
		return []wire.KeyRange{deleted(r)}, nil
	case *etcdserverpb.TxnRequest:
		return writtenByTxn(r), nil
	case *etcdserverpb.LeaseRevokeRequest:
		keys, err := keysOf(r.ID)
		var out []wire.KeyRange
		for _, key := range keys {
			out = append(out, wire.OneKey(key))
		}
		return out, err
	// etcd's services for locks and elections write keys inside the server.
	case *v3lockpb.LockRequest:
		return []wire.KeyRange{wire.Below(string(r.Name))}, nil
	case *v3lockpb.UnlockRequest:
		return []wire.KeyRange{wire.OneKey(r.Key)}, nil
	case *v3electionpb.CampaignRequest:
		return []wire.KeyRange{wire.Below(string(r.Name))}, nil
	case *v3electionpb.ProclaimRequest:
		return []wire.KeyRange{wire.OneKey(r.GetLeader().GetKey())}, nil
	case *v3electionpb.ResignRequest:
		return []wire.KeyRange{wire.OneKey(r.GetLeader().GetKey())}, nil
	default:
		return nil, nil
	}
}

func writtenByTxn(r *etcdserverpb.TxnRequest) []wire.KeyRange {
	var out []wire.KeyRange
	for _, op := range slices.Concat(r.Success, r.Failure) {
		switch {
		case op.GetRequestPut() != nil:
			out = append(out, wire.OneKey(op.GetRequestPut().Key))
		case op.GetRequestDeleteRange() != nil:
			out = append(out, deleted(op.GetRequestDeleteRange()))
		case op.GetRequestTxn() != nil:
			out = append(out, writtenByTxn(op.GetRequestTxn())...)
		}
	}
	return out
}

func deleted(r *etcdserverpb.DeleteRangeRequest) wire.KeyRange { return span(r.Key, r.RangeEnd) }

// span returns the keys that a request's key and range_end stand for.
func span(key, rangeEnd []byte) wire.KeyRange {
	switch end := string(rangeEnd); end {
	case "":
		return wire.OneKey(key)
	case "\x00":
		return wire.KeyRange{From: string(key), To: ""}
	default:
		return wire.KeyRange{From: string(key), To: end}
	}
}

// New returns an interceptor that refuses writes of other clients to the API servers'
// keys. server returns nil until the member has started.
func New(cfg etcdconf.Config, server func() *etcdserver.EtcdServer) grpc.UnaryServerInterceptor {
	return func(ctx context.Context, req any, _ *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
		client := wire.ClientName(ctx)
		if cfg.Kubernetes.MayWrite(client) {
			return handler(ctx, req)
		}
		writes, err := written(req, func(id int64) ([][]byte, error) { return leaseKeys(ctx, server(), id) })
		if err != nil {
			return nil, err
		}
		if hasAny(cfg.Kubernetes, writes) {
			cfg.Logger.Warn("a write of Kubernetes' keys was refused", "member", cfg.Name, "client", client)
			return nil, status.Errorf(codes.PermissionDenied,
				"hactl: these keys are Kubernetes' own: only the certificate of its API servers, CN=%s, may write them, and this client has CN=%s",
				etcdconf.APIServerClient, client)
		}
		return handler(ctx, req)
	}
}

// leaseKeys returns the keys that are deleted if the lease is revoked.
func leaseKeys(ctx context.Context, s *etcdserver.EtcdServer, id int64) ([][]byte, error) {
	if s == nil {
		return nil, status.Error(codes.Unavailable, "hactl: this member is starting")
	}
	resp, err := s.LeaseTimeToLive(ctx, &etcdserverpb.LeaseTimeToLiveRequest{ID: id, Keys: true})
	switch {
	case errors.Is(err, lease.ErrLeaseNotFound):
		return nil, nil // etcd itself returns this error
	case err != nil: // without a leader the lease cannot be revoked anyway
		return nil, status.Errorf(codes.Unavailable, "hactl: lease %x: %v", id, err)
	}
	return resp.Keys, nil
}
