package etcdadmin

import (
	"context"
	"errors"
	"testing"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.etcd.io/etcd/server/v3/storage/datadir"
	"google.golang.org/grpc"

	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/test/membertest"
	"github.com/hactl/hactl/test/testwait"
)

func TestDowngradeWaitsForEveryMember(t *testing.T) {
	t.Parallel()
	ms := calmMasters(t, 3)
	membertest.StartAll(ms)
	try := func() error { return adminOf(ms).Downgrade(membertest.Within(t), "3.6") }
	membertest.StopEach(ms[2])
	if try() == nil {
		t.Fatal("it has succeeded without one member")
	}
	membertest.StartEach(ms[2])
	testwait.For(t, "the downgrade", membertest.Patience, try)
	membertest.StopEach(ms...)
	for i, m := range ms {
		if got, err := etcddata.Release(datadir.ToBackendFileName(m.Cfg.DataDir)); got != "v3.6" {
			t.Errorf("the data of member %d needs etcd %q: %v", i, got, err)
		}
	}

	membertest.StartEach(ms...)
	testwait.For(t, "the version to rise again", membertest.Patience, func() error {
		members, err := adminOf(ms).Members(membertest.Within(t))
		if err == nil && members[0].StorageVersion != "3.7.0" {
			err = errors.New("it is " + members[0].StorageVersion)
		}
		return errors.Join(err, adminOf(ms).EndDowngrade(membertest.Within(t)))
	})
}

// downgrading is a member at one moment of a downgrade.
type downgrading struct {
	etcdserverpb.MaintenanceClient
	answer  error
	enabled bool
	storage string
}

func (d downgrading) Downgrade(context.Context, *etcdserverpb.DowngradeRequest, ...grpc.CallOption) (*etcdserverpb.DowngradeResponse, error) {
	return nil, d.answer
}

func (d downgrading) Status(context.Context, *etcdserverpb.StatusRequest, ...grpc.CallOption) (*etcdserverpb.StatusResponse, error) {
	return &etcdserverpb.StatusResponse{StorageVersion: d.storage, DowngradeInfo: &etcdserverpb.DowngradeInfo{Enabled: d.enabled}}, nil
}

func TestMomentsThatOnlyLookDowngraded(t *testing.T) {
	for moment, member := range map[string]downgrading{
		"the version is about to rise":    {answer: rpctypes.ErrGRPCInvalidDowngradeTargetVersion, storage: "3.6.0"},
		"the storage is about to rise":    {answer: rpctypes.ErrGRPCDowngradeInProcess, enabled: true, storage: "3.6.0"},
		"the storage is not yet migrated": {answer: rpctypes.ErrGRPCInvalidDowngradeTargetVersion, enabled: true, storage: "3.7.0"},
	} {
		if downgrade(t.Context(), member, "3.6") == nil {
			t.Errorf("it has succeeded while %s", moment)
		}
	}
}
