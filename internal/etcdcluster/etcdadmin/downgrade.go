package etcdadmin

import (
	"context"
	"fmt"
	"strings"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
)

// Downgrade enables etcd's downgrade to the previous minor release, such as 3.6. It does not wait: call it
// until it returns nil. From then on that release can open every member's data, and etcd keeps it so
// until EndDowngrade.
func (a *Admin) Downgrade(ctx context.Context, release string) error {
	members, err := a.Members(ctx)
	if err != nil {
		return err
	}
	for _, m := range members {
		err := a.call(ctx, m, func(ctx context.Context, conn *grpc.ClientConn) error {
			return downgrade(ctx, etcdserverpb.NewMaintenanceClient(conn), release)
		})
		if err != nil {
			return fmt.Errorf("downgrade the etcd member %s: %w", m.Name, plainError(err))
		}
	}
	return nil
}

func downgrade(ctx context.Context, member etcdserverpb.MaintenanceClient, release string) error {
	pending := fmt.Errorf("its data is not yet that of etcd %s", release)
	_, err := member.Downgrade(ctx, &etcdserverpb.DowngradeRequest{Action: etcdserverpb.DowngradeRequest_ENABLE, Version: release})
	switch {
	case err == nil, sameError(err, rpctypes.ErrGRPCDowngradeInProcess):
		return pending
	case !sameError(err, rpctypes.ErrGRPCInvalidDowngradeTargetVersion): // the answer of a cluster that has that version
		return err
	}
	// Without a downgrade, the leader would raise the version at any moment.
	status, err := member.Status(ctx, &etcdserverpb.StatusRequest{})
	if downgraded := status.GetDowngradeInfo().GetEnabled() && strings.HasPrefix(status.GetStorageVersion(), release+"."); err == nil && !downgraded {
		return pending
	}
	return err
}

// EndDowngrade lets the cluster's version follow its oldest member again.
func (a *Admin) EndDowngrade(ctx context.Context) error {
	members, err := a.Members(ctx)
	if err != nil {
		return err
	}
	lead, err := leader(members)
	if err != nil {
		return err
	}
	return a.call(ctx, lead, func(ctx context.Context, conn *grpc.ClientConn) error {
		_, err := etcdserverpb.NewMaintenanceClient(conn).Downgrade(ctx, &etcdserverpb.DowngradeRequest{Action: etcdserverpb.DowngradeRequest_CANCEL})
		if err == nil || sameError(err, rpctypes.ErrGRPCNoInflightDowngrade) {
			return nil
		}
		return fmt.Errorf("end etcd's downgrade: %w", plainError(err))
	})
}
