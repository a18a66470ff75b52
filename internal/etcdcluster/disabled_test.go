package etcdcluster

import (
	"log/slog"
	"slices"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/hactl/hactl/internal/config"
)

// Each addition that a member has leaves no trace if it is off, and the others work on.
func TestDisabledAdditions(t *testing.T) {
	t.Parallel()
	for _, off := range []config.Addition{config.EarlyElection, config.RepeatWrites, config.Detour} {
		t.Run(string(off), func(t *testing.T) {
			var log lockedBuffer
			ms := newMasters(t, 3)
			for _, m := range ms {
				m.cfg.Disabled, m.cfg.Logger = []config.Addition{off}, slog.New(slog.NewTextHandler(&log, nil))
			}
			startAll(ms)
			leader := leaderOf(t, ms)
			m := ms[(slices.Index(ms, leader)+1)%len(ms)]
			cl := m.client()

			mustPut(t, m, "k", "v")
			if _, err := pb.NewKVClient(cl.ActiveConnection()).Txn(within(t), put("new", 0)); err != nil {
				t.Fatal(err)
			}
			if r, err := cl.Get(within(t), fences, clientv3.WithPrefix()); err != nil || (r.Count > 0) != (off != config.RepeatWrites) {
				t.Errorf("fences for repeated writes: %v, %v", r, err)
			}

			release := m.hold()
			ended := m.defragment(cl)
			if away := m.member.detour.current().to != nil; away != (off != config.Detour) {
				t.Errorf("clients take a detour: %v", away)
			}
			release()
			if err := <-ended; err != nil {
				t.Fatal(err)
			}

			if off != config.EarlyElection { // TestNobodyMissesALostLeader shows the other case
				return
			}
			leader = leaderOf(t, ms)
			leader.member.server.Load().HardStop()
			wantErr(t, leader.wait(), ErrStopped)
			leaderOf(t, ms)
			if text := log.String(); strings.Contains(text, "the leader is lost") || strings.Contains(text, "stands for election") {
				t.Error("a member did not wait for Raft's timeout")
			}
		})
	}
}
