package etcdcluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/storage/mvcc"

	"github.com/hactl/hactl/internal/base/testwait"
	"github.com/hactl/hactl/internal/etcdcluster/etcdtest"
)

// withDamagedLeader starts three members, and changes a value in the leader's database.
func withDamagedLeader(t *testing.T) (bad *master, good []*master) {
	t.Helper()
	ms := newMasters(t, 3)
	for _, m := range ms {
		m.cfg.Heartbeat, m.cfg.Election = 200*time.Millisecond, 2*time.Second
	}
	startAll(ms)
	mustPut(t, ms[0], "k", "good value")
	bad = leaderOf(t, ms)
	etcdtest.Rot(t, bad.client(), bad.cfg.DataDir, "k", "good value", "evil value")
	return bad, slices.DeleteFunc(ms, func(m *master) bool { return m == bad })
}

func mustStop(t *testing.T, ms ...*master) {
	t.Helper()
	for _, m := range ms {
		if err := m.stopNow(); err != nil {
			t.Fatalf("stop %s: %v", m.cfg.Name, err)
		}
	}
}

func TestOneDamagedMemberStopsOnlyItself(t *testing.T) {
	t.Parallel()
	bad, good := withDamagedLeader(t)

	t.Log("a healthy member restarts beside it")
	mustStop(t, good[0])
	good[0].start()
	good[0].waitSaid("READY=1")

	t.Log("after a power cut, the damaged one and one other return first: nobody can tell")
	mustStop(t, bad, good[0], good[1])
	bad.start()
	good[0].start()
	good[0].waitSaid("READY=1")
	if why := Fault(bad.cfg.StateDir) + Fault(good[0].cfg.StateDir); why != "" {
		t.Fatalf("one against one: %s", why)
	}

	t.Log("the third one decides")
	good[1].start()
	good[1].waitSaid("READY=1")
	wantErr(t, bad.wait(), ErrCorrupt)
	if h := ReadHolding(bad.cfg.StateDir, bad.cfg.DataDir); h.State != DataDamaged || !h.Differs || h.Index == 0 {
		t.Errorf("the agent and a recovery are told %+v", h)
	}
	mustPut(t, good[0], "other", "v")

	t.Log("without the third one, it still votes, and has not forgotten")
	mustStop(t, good[1])
	bad.start()
	mustPut(t, good[0], "other", "w")
	if _, err := newRawKV(t, bad).Get(within(t), "k"); err == nil || slices.Contains(bad.said(), "READY=1") || Fault(bad.cfg.StateDir) == "" {
		t.Errorf("it serves again: %v; it said %q", err, bad.said())
	}
}

// newRawKV returns a client that does not try again.
func newRawKV(t *testing.T, m *master) clientv3.KV {
	t.Helper()
	conn, err := dial(m.cfg.ClientURL, nil)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	return clientv3.NewKVFromKVClient(etcdserverpb.NewKVClient(conn), nil)
}

// auditFor runs a member's audit for n periods, and calls between after the first.
func auditFor(t *testing.T, m *master, n int, between func()) error {
	t.Helper()
	ctx, cancel := context.WithCancel(within(t))
	defer cancel()
	ticks, ended := make(chan time.Time), make(chan error, 1)
	go func() { ended <- m.member.audit(ctx, m.member.server.Load(), ticks) }()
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
	bad, good := withDamagedLeader(t)
	if every := bad.member.server.Load().Cfg.CorruptCheckTime; every != 0 {
		t.Errorf("etcd's own check, which would blame a follower, runs every %v", every)
	}
	for _, m := range good {
		if err := auditFor(t, m, auditsPerDay, func() {}); err != nil {
			t.Errorf("healthy %s: %v", m.cfg.Name, err)
		}
	}
	if err := auditFor(t, bad, auditsPerDay-2, func() {}); err != nil {
		t.Errorf("it reads every key more often than once a day: %v", err)
	}
	wantErr(t, auditFor(t, bad, auditsPerDay, func() {}), ErrCorrupt)
}

// etcd has no hash to compare for a compaction that was requested while the one before still ran.
func TestAnOvertakenCompactionIsMadeUpFor(t *testing.T) {
	t.Parallel()
	bad, _ := withDamagedLeader(t)
	cl, kv := bad.client(), bad.member.server.Load().KV()
	write := func(n int) (revision int64) {
		var ops []clientv3.Op
		for i := range 100 {
			ops = append(ops, clientv3.OpPut(fmt.Sprint(i), "v"))
		}
		for range n {
			r, err := cl.Txn(within(t)).Then(ops...).Commit()
			if err != nil {
				t.Fatal(err)
			}
			revision = r.Header.Revision
		}
		return revision
	}
	compact := func(revision int64, opts ...clientv3.CompactOption) {
		if _, err := cl.Compact(within(t), revision, opts...); err != nil {
			t.Fatal(err)
		}
	}
	stored := func(revision int64) bool {
		return slices.ContainsFunc(kv.HashStorage().Hashes(), func(h mvcc.KeyValueHash) bool { return h.Revision == revision })
	}
	// The value is right during the compactions, or etcd's own check might raise the alarm.
	thenDamage := func(compactions func()) func() {
		return func() {
			etcdtest.Rot(t, cl, bad.cfg.DataDir, "k", "evil value", "good value")
			compactions()
			etcdtest.Rot(t, cl, bad.cfg.DataDir, "k", "good value", "evil value")
		}
	}
	at := write(2) - 1
	if err := auditFor(t, bad, 3, thenDamage(func() { compact(at, clientv3.WithCompactPhysical()) })); err != nil || !stored(at) {
		t.Fatalf("after an ordinary compaction, which etcd checks: %v", err)
	}
	wantErr(t, auditFor(t, bad, 3, thenDamage(func() {
		for n := 50; stored(at); n *= 2 { // until the first takes long enough
			at = write(n) - 1
			compact(at - 1)
			compact(at, clientv3.WithCompactPhysical())
		}
	})), ErrCorrupt)
}

// An older release's daily check blames a follower for a damaged leader. Following that advice must
// not copy the damage.
func TestReplaceChecksItsSource(t *testing.T) {
	t.Parallel()
	bad, good := withDamagedLeader(t)
	admin := adminOf(append(good, bad))
	blamed := good[0]
	id := blamed.member.server.Load().MemberID()
	etcdtest.Raise(t, bad.client(), etcdserverpb.AlarmType_CORRUPT, uint64(id))
	waitAlarms(t, admin, Alarm{blamed.cfg.Name, id.String(), Corrupt})
	ms, err := admin.Members(within(t))
	if err != nil {
		t.Fatal(err)
	}
	if admin.Agree(within(t), ms, id.String()) {
		t.Error("its agent would replace the healthy member")
	}

	mustStop(t, blamed)
	for name, replace := range map[string]func(context.Context, Config) (Replacement, error){"Replace": admin.Replace, "Rejoin": admin.Rejoin} {
		if _, err := replace(within(t), blamed.cfg); !errors.Is(err, ErrRefused) || !strings.Contains(err.Error(), "no majority") {
			t.Fatalf("%s: %v, want a refusal", name, err)
		}
	}
	if err := admin.Disarm(within(t)); !errors.Is(err, ErrRefused) {
		t.Fatalf("disarm without a majority: %v", err)
	}
	blamed.start()
	blamed.waitSaid("READY=1")

	mustStop(t, bad)
	testwait.For(t, "the replacement of the damaged member", patience, func() error {
		_, err := admin.Replace(within(t), bad.cfg) // refused until there is a new leader
		return err
	})
	waitAlarms(t, admin)
	mustPut(t, blamed, "other", "v")
}

// One member is lost, and the other two differ. Only a person can choose between them.
func TestWithoutAMajorityAPersonDecides(t *testing.T) {
	t.Parallel()
	bad, good := withDamagedLeader(t)
	admin := adminOf(append(good, bad))
	mustStop(t, good[1])
	etcdtest.Raise(t, bad.client(), etcdserverpb.AlarmType_CORRUPT, 0)
	waitAlarms(t, admin, Alarm{ID: "0", Kind: Corrupt})
	wantErr(t, admin.Disarm(within(t)), ErrRefused)
	for _, m := range []*master{good[1], bad} {
		if _, err := admin.Do(within(t), Step{Kind: Remove, Peer: Peer{m.cfg.Name, m.cfg.PeerURL}}); err != nil {
			t.Fatal(err)
		}
	}
	testwait.For(t, "the end of the alarm", patience, func() error { return admin.Disarm(within(t)) })
	mustPut(t, good[0], "other", "v")
}

// Each start of an outvoted member would make the others hash all their data.
func TestAnOutvotedMemberWaitsUntilItsVoteIsNeeded(t *testing.T) {
	t.Parallel()
	bad, good := withDamagedLeader(t)
	mustStop(t, bad)
	leaderOf(t, good)
	bad.start()
	wantErr(t, bad.wait(), ErrCorrupt)

	leaderOf(t, good)
	tellHistories([]*master{{cfg: good[0].cfg}, {cfg: good[1].cfg}, bad}) // copies, since those two run
	bad.start()
	bad.waitSaid("a quorum without it")

	mustStop(t, good[1])
	bad.waitSaid("starting: member")
	mustPut(t, good[0], "other", "v")
}
