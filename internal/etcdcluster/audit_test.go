package etcdcluster

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/storage/mvcc"

	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/test/etcdtest"
	"github.com/hactl/hactl/test/membertest"
	"github.com/hactl/hactl/test/must"
)

func TestOneDamagedMemberStopsOnlyItself(t *testing.T) {
	t.Parallel()
	bad, good := membertest.WithDamagedLeader(t)

	t.Log("a healthy member restarts beside it")
	membertest.StopEach(good[0])
	membertest.StartEach(good[0])

	t.Log("after a power cut, the damaged one and one other return first: nobody can tell")
	membertest.StopEach(bad, good[0], good[1])
	bad.Start()
	membertest.StartEach(good[0])
	if why := etcddata.Fault(bad.Cfg.StateDir) + etcddata.Fault(good[0].Cfg.StateDir); why != "" {
		t.Fatalf("one against one: %s", why)
	}

	t.Log("the third one decides")
	membertest.StartEach(good[1])
	membertest.WantErr(t, bad.Wait(), ErrCorrupt)
	if h := etcddata.ReadDataStatus(bad.Cfg.StateDir, bad.Cfg.DataDir); h.State != etcddata.DataDamaged || !h.Differs || h.Index == 0 {
		t.Errorf("the agent and a recovery are told %+v", h)
	}
	membertest.MustPut(t, good[0], "other", "v")

	t.Log("without the third one, it still votes, and has not forgotten")
	membertest.StopEach(good[1])
	bad.Start()
	membertest.MustPut(t, good[0], "other", "w")
	if _, err := membertest.NewRawKV(t, bad).Get(membertest.Within(t), "k"); err == nil || slices.Contains(bad.Said(), "READY=1") || etcddata.Fault(bad.Cfg.StateDir) == "" {
		t.Errorf("it serves again: %v; it said %q", err, bad.Said())
	}
}

// auditFor runs a member's audit for n periods, and calls between after the first.
func auditFor(t *testing.T, m *membertest.Master, n int, between func()) error {
	t.Helper()
	ctx, cancel := context.WithCancel(membertest.Within(t))
	defer cancel()
	ticks, ended := make(chan time.Time), make(chan error, 1)
	go func() { ended <- m.Member.(*Member).audit(ctx, m.Server(), ticks) }()
	for i := range n + 1 { // one more is taken only when the last one is done
		select {
		case ticks <- time.Time{}:
		case err := <-ended:
			return err
		}
		if i == 0 {
			between()
		}
	}
	cancel()
	return <-ended
}

func TestTheDailyCheckFindsADamagedLeader(t *testing.T) {
	t.Parallel()
	bad, good := membertest.WithDamagedLeader(t)
	if every := bad.Server().Cfg.CorruptCheckTime; every != 0 {
		t.Errorf("etcd's own check, which would blame a follower, runs every %v", every)
	}
	for _, m := range good {
		if err := auditFor(t, m, auditsPerDay, func() {}); err != nil {
			t.Errorf("healthy %s: %v", m.Cfg.Name, err)
		}
	}
	if err := auditFor(t, bad, auditsPerDay-2, func() {}); err != nil {
		t.Errorf("it reads every key more often than once a day: %v", err)
	}
	membertest.WantErr(t, auditFor(t, bad, auditsPerDay, func() {}), ErrCorrupt)
}

// etcd has no hash to compare for a compaction that was requested while the one before still ran.
func TestAnOvertakenCompactionIsMadeUpFor(t *testing.T) {
	t.Parallel()
	bad, _ := membertest.WithDamagedLeader(t)
	cl, kv := bad.Client(), bad.Server().KV()
	write := func(n int) (revision int64) {
		var ops []clientv3.Op
		for i := range 100 {
			ops = append(ops, clientv3.OpPut(fmt.Sprint(i), "v"))
		}
		for range n {
			r := must.Get(cl.Txn(membertest.Within(t)).Then(ops...).Commit())(t)
			revision = r.Header.Revision
		}
		return revision
	}
	compact := func(revision int64, opts ...clientv3.CompactOption) {
		must.Get(cl.Compact(membertest.Within(t), revision, opts...))(t)
	}
	stored := func(revision int64) bool {
		return slices.ContainsFunc(kv.HashStorage().Hashes(), func(h mvcc.KeyValueHash) bool { return h.Revision == revision })
	}
	// The value is right during the compactions, or etcd's own check might raise the alarm.
	thenDamage := func(compactions func()) func() {
		return func() {
			etcdtest.Rot(t, cl, bad.Cfg.DataDir, "k", "evil value", "good value")
			compactions()
			etcdtest.Rot(t, cl, bad.Cfg.DataDir, "k", "good value", "evil value")
		}
	}
	at := write(2) - 1
	if err := auditFor(t, bad, 3, thenDamage(func() { compact(at, clientv3.WithCompactPhysical()) })); err != nil || !stored(at) {
		t.Fatalf("after an ordinary compaction, which etcd checks: %v", err)
	}
	membertest.WantErr(t, auditFor(t, bad, 3, thenDamage(func() {
		for n := 50; stored(at); n *= 2 { // until the first takes long enough
			at = write(n) - 1
			compact(at - 1)
			compact(at, clientv3.WithCompactPhysical())
		}
	})), ErrCorrupt)
}

// Each start of an outvoted member would make the others hash all their data.
func TestAnOutvotedMemberWaitsUntilItsVoteIsNeeded(t *testing.T) {
	t.Parallel()
	bad, good := membertest.WithDamagedLeader(t)
	membertest.StopEach(bad)
	membertest.LeaderOf(t, good)
	bad.Start()
	membertest.WantErr(t, bad.Wait(), ErrCorrupt)

	membertest.LeaderOf(t, good)
	tellHistories([]*membertest.Master{{Cfg: good[0].Cfg}, {Cfg: good[1].Cfg}, bad}) // copies, since those two run
	bad.Start()
	bad.WaitSaid("a quorum without it")

	membertest.StopEach(good[1])
	bad.WaitSaid("starting: member")
	membertest.MustPut(t, good[0], "other", "v")
}
