package etcdcluster

import (
	"testing"

	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/etcdcluster/internal/wire"
	"github.com/hactl/hactl/test/membertest"
	"github.com/hactl/hactl/test/must"
)

func TestANewMemberWaitsForOthersThatAreDown(t *testing.T) {
	t.Parallel()
	ms := membertest.NewMasters(t, 2)
	old, young := ms[0], ms[1]
	membertest.StartAll(ms[:1])
	added := must.Get(old.Client().MemberAddAsLearner(t.Context(), []string{young.Cfg.PeerURL}))(t)
	in := etcddata.NewIntent(young.Cfg.Cluster, young.Cfg.Name, []etcddata.Peer{old.Cfg.Peer(), young.Cfg.Peer()})
	in.Action, in.MemberID, in.ClusterID = etcddata.Join, wire.ID(added.Member.ID), wire.ID(added.Header.ClusterId)
	must.Do(t, etcddata.WriteIntent(young.Cfg.StateDir, young.Cfg.DataDir, in))
	membertest.StopEach(old)

	young.Start()
	young.WaitSaid("STATUS=waiting: no other member responds")
	if err := young.Stop(); err != nil {
		t.Fatalf("stopped while it waits: %v", err)
	}
	young.Start()
	young.WaitSaid("STATUS=waiting: no other member responds")
	old.Start()
	young.WaitSaid("READY=1")
}
