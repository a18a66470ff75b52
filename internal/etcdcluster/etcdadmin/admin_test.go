package etcdadmin

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/etcdcluster/etcdconf"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/test/etcdtest"
	"github.com/hactl/hactl/test/membertest"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

// A machine that has lost its data becomes a new member, joins as a learner and votes again. It
// never starts under its old ID.
func TestReplaceALostMember(t *testing.T) {
	t.Parallel()
	ms := calmMasters(t, 3)
	membertest.StartAll(ms)
	membertest.MustPut(t, ms[0], "k", "before")
	lost := ms[2]
	admin := adminOf(ms)

	if _, err := admin.Replace(membertest.Within(t), lost.Cfg); !errors.Is(err, etcddata.ErrInUse) {
		t.Errorf("while it runs: %v, want ErrInUse", err)
	}
	before := must.Get(etcddata.ReadIntent(lost.Cfg.StateDir))(t)
	membertest.StopEach(lost)
	must.Do(t, os.RemoveAll(filepath.Join(lost.Cfg.DataDir, "member", "wal")))
	lost.Start()
	membertest.WantErr(t, lost.Wait(), etcddata.ErrDataLost)

	plan, err := admin.PlanReplace(membertest.Within(t), lost.Cfg)
	if err != nil || len(plan.Steps) != 2 || plan.Steps[0].ID != before.MemberID || plan.Aside == "" {
		t.Fatalf("the plan is %+v, %v; want to remove %s and add a learner, and keep the data", plan, err, before.MemberID)
	}
	done := must.Get(admin.Replace(membertest.Within(t), lost.Cfg))(t)
	if _, err := os.Stat(filepath.Join(done.Aside, "member", "snap", "db")); err != nil {
		t.Errorf("the old data is not kept: %v", err)
	}
	// A repetition changes nothing.
	if again, err := admin.Replace(membertest.Within(t), lost.Cfg); err != nil || len(again.Steps) != 0 {
		t.Errorf("once more: %+v, %v; want nothing to do", again, err)
	}
	if _, err := admin.Do(membertest.Within(t), Step{Kind: AddLearner, Peer: etcddata.Peer{Name: "m9", URL: "https://127.9.9.9:2380"}}); !errors.Is(err, ErrRefused) {
		t.Errorf("a second learner: %v, want a refusal", err)
	}

	membertest.StartEach(lost)
	lost.WaitSaid("STATUS=learner")
	m, err := admin.Do(membertest.Within(t), Step{Kind: Promote, Peer: lost.Cfg.Peer(), Why: "test"})
	if err != nil || m.Role == Learner || m.Name != lost.Cfg.Name {
		t.Fatalf("promoted: %+v, %v", m, err)
	}
	after, err := etcddata.ReadIntent(lost.Cfg.StateDir)
	if err != nil || after.MemberID == before.MemberID || after.ClusterID != before.ClusterID || after.State != etcddata.Used {
		t.Errorf("the intent is %+v, %v; want another member of the same cluster than %+v", after, err, before)
	}
	got, err := lost.Client().Get(membertest.Within(t), "k")
	if err != nil || len(got.Kvs) != 1 || string(got.Kvs[0].Value) != "before" {
		t.Errorf("it reads %v, %v", got, err)
	}
	// Now it is a voter and counts for the quorum.
	membertest.StopEach(ms[0])
	membertest.MustPut(t, lost, "k", "after")
	// It restarts as the new member.
	membertest.StopEach(ms[1])
	membertest.StopEach(lost)
	ms[1].Start()
	membertest.StartEach(lost)
}

func TestMembershipStepByStep(t *testing.T) {
	t.Parallel()
	ms := calmMasters(t, 4)
	membertest.StartAll(ms[:3])
	admin := adminOf(ms[:3])
	lead, m4 := membertest.LeaderOf(t, ms[:3]), ms[3].Cfg.Peer()
	for i, s := range []Step{{Kind: AddLearner, Peer: m4}, {Kind: Promote, Peer: m4}, {Kind: Remove, Peer: lead.Cfg.Peer()}} {
		if _, err := admin.Do(membertest.Within(t), s); err != nil {
			t.Fatalf("step %d, %v: %v", i, s, err)
		}
		if i == 0 { // the new machine replaces it
			if r, err := admin.Replace(membertest.Within(t), ms[3].Cfg); err != nil || len(r.Steps) != 0 || r.Aside != "" {
				t.Fatalf("%+v, %v; want to take the place that is kept", r, err)
			}
			ms[3].Start()
		}
		if _, err := admin.Do(membertest.Within(t), s); err != nil {
			t.Fatalf("step %d again, %v: %v", i, s, err)
		}
	}
	membertest.WantErr(t, lead.Wait(), etcddata.ErrRemoved)
	observed := must.Get(adminOf(ms).Members(membertest.Within(t)))(t)
	var names []string
	for _, m := range observed {
		if m.IDText != "" {
			names = append(names, m.Name)
		}
	}
	if slices.Contains(names, lead.Cfg.Name) || !slices.Contains(names, "m4") || len(names) != 3 {
		t.Errorf("the members are %v, want m4 instead of %s", names, lead.Cfg.Name)
	}
}

func TestMoveLeader(t *testing.T) {
	t.Parallel()
	c := etcdtest.Start(t, 3, membertest.Calm)
	admin := New(Config{Endpoints: c.Endpoints()})
	old := c.Leader()
	got, err := admin.MoveLeader(membertest.Within(t), "")
	if err != nil || got.Name == old.Name {
		t.Fatalf("moved to %+v, %v; want away from %s", got, err, old.Name)
	}
	if now := c.Leader(); now.Name != got.Name {
		t.Errorf("%s leads, want %s", now.Name, got.Name)
	}
	if got, err = admin.MoveLeader(membertest.Within(t), old.Name); err != nil || c.Leader() != old {
		t.Errorf("back to %s: %+v, %v", old.Name, got, err)
	}
	if _, err = admin.MoveLeader(membertest.Within(t), old.Name); err != nil {
		t.Errorf("to the leader itself: %v", err)
	}
	if _, err = admin.MoveLeader(membertest.Within(t), "m9"); !errors.Is(err, ErrNoMember) {
		t.Errorf("to nobody: %v", err)
	}
	down := c.Follower()
	down.Kill()
	if _, err = admin.MoveLeader(membertest.Within(t), down.Name); !errors.Is(err, ErrRefused) {
		t.Errorf("to one that is down: %v", err)
	}
	for _, m := range c.Members {
		m.Kill()
	}
	if _, err = admin.MoveLeader(membertest.Within(t), ""); !errors.Is(err, ErrUnreachable) {
		t.Errorf("with all down: %v, want ErrUnreachable", err)
	}
}

func TestDefrag(t *testing.T) {
	t.Parallel()
	c := etcdtest.Start(t, 3, membertest.Calm)
	admin := New(Config{Endpoints: c.Endpoints()})
	cl := c.Client()
	for i := range 30 {
		testwait.For(t, "a large write", membertest.Patience, func() error {
			_, err := cl.Put(membertest.Within(t), "big", strings.Repeat(fmt.Sprint(i%10), 1<<18))
			return err
		})
	}
	testwait.For(t, "the compaction", membertest.Patience, func() error {
		got, err := cl.Get(membertest.Within(t), "big")
		if err != nil {
			return err
		}
		_, err = cl.Compact(membertest.Within(t), got.Header.Revision)
		return err
	})
	first := c.Leader()
	// Followers compact a little later, and the pages become free only with further writes.
	testwait.For(t, "free space in every member", membertest.Patience, func() error {
		if _, err := cl.Put(membertest.Within(t), "small", "x"); err != nil {
			return err
		}
		for _, m := range observe(t.Context(), c.Endpoints(), nil, membertest.Patience, nil) {
			if m.DBInUse > m.DBSize/2 {
				return fmt.Errorf("%s uses %d of %d", m.Name, m.DBInUse, m.DBSize)
			}
		}
		return nil
	})
	var order []string
	err := admin.Defrag(membertest.Within(t), func(d Defragmented) {
		order = append(order, d.Member)
		if d.After >= d.Before || d.Took <= 0 {
			t.Errorf("%+v: no space was given back", d)
		}
	})
	if err != nil || len(order) != 3 || order[2] != first.Name {
		t.Errorf("defragmented %v, %v; want all three and the leader %s last", order, err, first.Name)
	}
	if now := c.Leader(); now == first {
		t.Error("the leadership was not moved")
	}
	testwait.For(t, "a read after it", membertest.Patience, func() error {
		got, err := cl.Get(membertest.Within(t), "big")
		if err == nil && len(got.Kvs) != 1 {
			err = fmt.Errorf("%d keys", len(got.Kvs))
		}
		return err
	})
	c.Follower().Kill()
	if err := admin.Defrag(membertest.Within(t), func(Defragmented) { t.Error("defragmented with a member down") }); !errors.Is(err, ErrRefused) {
		t.Errorf("with a member down: %v, want a refusal", err)
	}
}

// A spare is in the configuration, but has no member. Nobody waits for it, or wants it to lead.
func TestUpkeepBesideASpare(t *testing.T) {
	t.Parallel()
	c := etcdtest.Start(t, 1, membertest.Calm)
	admin := New(Config{Endpoints: append(c.Endpoints(), "http://"+etcdtest.Address(t)+":2379")})
	for name, do := range map[string]func(context.Context, func(Defragmented)) error{"defrag": admin.Defrag, "repair": admin.RepairSpace} {
		n := 0
		if err := do(membertest.Within(t), func(Defragmented) { n++ }); err != nil || n != 1 {
			t.Errorf("%s: %d members, %v; want one", name, n, err)
		}
	}
}

func TestSpaceAlarm(t *testing.T) {
	t.Parallel()
	const quota = 2 << 20
	opts := membertest.Calm
	opts.Quota, opts.Lagging = quota, true // the repair must wait for a follower's compaction
	c := etcdtest.Start(t, 3, opts)
	admin := New(Config{Endpoints: c.Endpoints()})
	must.Get(admin.MoveLeader(membertest.Within(t), "m1"))(t)
	cl := c.Client()
	// etcd refuses the write that would not fit: a small one leaves a database that is full for Disarm too.
	value := strings.Repeat("x", quota/100)
	testwait.For(t, "the alarm", membertest.Patience, func() error {
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		for err := error(nil); err == nil; {
			_, err = cl.Put(ctx, "big", value)
		}
		for _, m := range observe(t.Context(), c.Endpoints(), nil, membertest.Patience, nil) {
			if slices.Contains(m.Alarms, "NOSPACE") {
				return nil
			}
		}
		return errors.New("no member has it")
	})
	if err := admin.Disarm(membertest.Within(t)); !errors.Is(err, ErrRefused) || !strings.Contains(err.Error(), fmt.Sprint(quota)) {
		t.Errorf("disarm while full: %v, want a refusal with the size", err)
	}
	if err := admin.Defrag(membertest.Within(t), func(Defragmented) {}); !errors.Is(err, ErrRefused) {
		t.Errorf("defrag with the alarm: %v, want a refusal", err)
	}
	c.Follower().Kill() // two are a quorum, and can still write
	n := 0
	if err := admin.RepairSpace(membertest.Within(t), func(Defragmented) { n++ }); err != nil || n != 2 {
		t.Fatalf("repaired %d members, %v", n, err)
	}
	testwait.For(t, "a write after the repair", membertest.Patience, func() error {
		_, err := cl.Put(membertest.Within(t), "k", "v")
		return err
	})
	testwait.For(t, "no alarm anywhere", membertest.Patience, func() error { // a follower may notice it late
		for _, m := range observe(t.Context(), c.Endpoints(), nil, membertest.Patience, nil) {
			if len(m.Alarms) > 0 {
				return fmt.Errorf("%s still has %v", m.Name, m.Alarms)
			}
		}
		return nil
	})
}

func TestPlanReplaceAndUpkeepRefuse(t *testing.T) {
	cfg := etcdconf.Config{Name: "m3", PeerURL: peerURL("m3"), DataDir: "/data"}
	for members3, want := range map[string]string{
		"m1* m2 m3":      "it is running and reachable",
		"m1! m2! m3!":    "0 of 3 voters",
		"m1* m2! m3!":    "1 of 3 voters",
		"m1* m2 m3! m4?": "m4 is still a learner",
	} {
		if _, err := planReplace(members(members3), cfg, true); !errors.Is(err, ErrRefused) || !strings.Contains(err.Error(), want) {
			t.Errorf("replace in %s: %v, want the refusal %q", members3, err, want)
		}
	}
	for ms, steps := range map[string]int{"m1* m2 m3!": 2, "m1* m2 m3?!": 2, "m1* m2": 1} {
		if r, err := planReplace(members(ms), cfg, false); err != nil || len(r.Steps) != steps || r.Aside != "" {
			t.Errorf("replace in %s: %+v, %v; want %d steps", ms, r, err, steps)
		}
	}
	kept := members("m1* m2 m3?!")
	kept[2].Name = ""
	if r, err := planReplace(kept, cfg, false); err != nil || len(r.Steps) != 0 {
		t.Errorf("with a place kept: %+v, %v; want nothing to do", r, err)
	}

	for ms, want := range map[string]string{"m1* m2# m3": "alarm CORRUPT", "m1* m2 m3?": "is a learner", "m1* m2 m3!": "does not respond"} {
		if _, err := DefragOrder(members(ms)); !errors.Is(err, ErrRefused) || !strings.Contains(err.Error(), want) {
			t.Errorf("defrag in %s: %v, want the refusal %q", ms, err, want)
		}
	}
	ms := members("m1* m2 m3 m4")
	for i, free := range []int64{9, 0, 5, 7} {
		ms[i].ID, ms[i].DBSize, ms[i].DBInUse = uint64(i+1), 100, 100-free
	}
	order, err := DefragOrder(ms)
	var names string
	for _, m := range order {
		names += m.Name + " "
	}
	if err != nil || names != "m4 m3 m2 m1 " {
		t.Errorf("defrag: %q, %v; want who has most to give back first, and the leader last", names, err)
	}
	left := map[uint64]bool{ms[0].ID: true, 4711: true} // m1, the leader, and one that was replaced meanwhile
	if m, some := nextToDefrag(ms, left); !some || m.Name != "m1" {
		t.Errorf("next is %q, want the leader", m.Name)
	}
	delete(left, ms[0].ID)
	if m, some := nextToDefrag(ms, left); some {
		t.Errorf("next is %q, want nobody: who is left is no member", m.Name)
	}
	if err := mayDisarm(members("m1* m2# m3")); !errors.Is(err, ErrRefused) {
		t.Errorf("disarm a damaged member: %v", err)
	}
}
