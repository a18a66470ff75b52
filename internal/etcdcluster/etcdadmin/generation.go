package etcdadmin

import (
	"context"
	"fmt"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"

	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/etcdcluster/internal/wire"
)

// GenerationOf returns the generation of client's cluster. It needs a quorum.
func GenerationOf(ctx context.Context, client *clientv3.Client) (etcddata.Generation, error) {
	resp, err := client.Get(ctx, layout.KeyGenerations, clientv3.WithPrefix())
	if err != nil {
		return etcddata.Generation{}, fmt.Errorf("ask which generation of the cluster this is: %w", err)
	}
	return etcddata.LatestGeneration(wire.ID(resp.Header.GetClusterId()), resp.Kvs), nil
}

// generation returns the generation of the members' cluster, or none if an alarm blocks all reads.
func (a *Admin) generation(ctx context.Context) (g etcddata.Generation, err error) {
	ms, err := a.Members(ctx)
	if err != nil {
		return g, err
	}
	for _, m := range ms {
		if m.Unlisted || !m.Healthy() || m.Role == Learner {
			continue
		}
		err = a.call(ctx, m, func(ctx context.Context, conn *grpc.ClientConn) error {
			resp, err := etcdserverpb.NewKVClient(conn).Range(ctx, &etcdserverpb.RangeRequest{
				Key: []byte(layout.KeyGenerations), RangeEnd: []byte(clientv3.GetPrefixRangeEnd(layout.KeyGenerations)), Serializable: true,
			})
			if err == nil {
				g = etcddata.LatestGeneration(m.ClusterID, resp.GetKvs())
			}
			return err
		})
		if err == nil || sameError(err, rpctypes.ErrGRPCCorrupt) {
			return g, nil
		}
	}
	if err != nil {
		return g, fmt.Errorf("ask which generation of the cluster this is: %w", plainError(err))
	}
	return g, nil
}
