package additions

import (
	"log/slog"
	"slices"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster"
	"github.com/hactl/hactl/internal/etcdcluster/etcdadmin"
	"github.com/hactl/hactl/test/membertest"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

// Each addition that a member has leaves no trace if it is off, and the others work on.
func TestDisabledAdditions(t *testing.T) {
	t.Parallel()
	for _, off := range []config.Addition{config.EarlyElection, config.RepeatWrites, config.Detour} {
		t.Run(string(off), func(t *testing.T) {
			var log testwait.Log
			ms := membertest.MakeCalm(membertest.NewMasters(t, 3))
			registries := map[*membertest.Master]*prometheus.Registry{}
			for _, m := range ms {
				m.Cfg.Disabled, m.Cfg.Logger = []config.Addition{off}, slog.New(slog.NewTextHandler(&log, nil))
				registries[m] = prometheus.NewRegistry()
				m.Cfg.Registerer = registries[m]
			}
			membertest.StartAll(ms)
			leader := membertest.LeaderOf(t, ms)
			m := ms[(slices.Index(ms, leader)+1)%len(ms)]
			cl := m.Client()

			membertest.MustPut(t, m, "k", "v")
			must.Get(pb.NewKVClient(cl.ActiveConnection()).Txn(membertest.Within(t), membertest.PutIf("new", 0)))(t)
			if r, err := cl.Get(membertest.Within(t), layout.KeyFences, clientv3.WithPrefix()); err != nil || (r.Count > 0) != (off != config.RepeatWrites) {
				t.Errorf("fences for repeated writes: %v, %v", r, err)
			}

			release := m.Hold()
			ended := m.Defragment(cl)
			if away := takesDetour(t, registries[m]); away != (off != config.Detour) {
				t.Errorf("clients take a detour: %v", away)
			}
			release()
			must.Do(t, <-ended)

			if off != config.EarlyElection { // TestNobodyMissesALostLeader shows the other case
				return
			}
			leader = membertest.LeaderOf(t, ms)
			leader.Server().HardStop()
			membertest.WantErr(t, leader.Wait(), etcdcluster.ErrStopped)
			membertest.LeaderOf(t, ms)
			if text := log.String(); strings.Contains(text, "the leader is lost") || strings.Contains(text, "stands for election") {
				t.Error("a member did not wait for Raft's timeout")
			}
		})
	}
}

func takesDetour(t *testing.T, registry prometheus.Gatherer) bool {
	t.Helper()
	families := must.Get(registry.Gather())(t)
	for _, f := range families {
		if f.GetName() == etcdadmin.DetourMetric {
			return f.GetMetric()[0].GetGauge().GetValue() == 1
		}
	}
	t.Fatalf("there is no %s", etcdadmin.DetourMetric)
	return false
}
