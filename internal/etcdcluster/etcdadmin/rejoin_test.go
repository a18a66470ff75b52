package etcdadmin

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/server/v3/storage/datadir"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/etcdcluster/etcdrestore"
	"github.com/hactl/hactl/test/etcdtest"
	"github.com/hactl/hactl/test/membertest"
	"github.com/hactl/hactl/test/must"
)

func listed(name string, role Role, alarms ...string) MemberStatus {
	n := name[1:]
	return MemberStatus{
		IDText: "a" + n, Name: name, Role: role, PeerURLs: []string{"https://10.0.0." + n + ":2380"}, Reachable: true, LeaderID: "a1", Alarms: alarms,
	}
}

func down(m MemberStatus) MemberStatus {
	m.Reachable, m.LeaderID = false, ""
	return m
}

// A damaged member is rebuilt if the others can do without it, and only at its own address, because
// a copy of its disk reports the same damage.
func TestMayRebuild(t *testing.T) {
	if fault := rebuildFault(func([]MemberStatus, *string) {}); fault != "" {
		t.Error(fault)
	}
	for what, mistake := range map[string]func(ms []MemberStatus, at *string){
		"a copy acts for the original": func(ms []MemberStatus, at *string) { *at = ms[len(ms)-1].PeerURLs[0] },
		"a member that is down counts as healthy": func(ms []MemberStatus, _ *string) {
			for i := range ms {
				ms[i].Reachable, ms[i].LeaderID = true, "a1"
			}
		},
		"two members are rebuilt at the same time": func(ms []MemberStatus, _ *string) {
			for i := range ms {
				if ms[i].Role == Learner {
					ms[i].Role = Voter
				}
			}
		},
	} {
		if rebuildFault(mistake) == "" {
			t.Errorf("no case fails if %s", what)
		}
	}
}

// rebuildFault returns how the decision in a case differs from the expected one, or "". mistake
// may change its input first.
func rebuildFault(mistake func(ms []MemberStatus, at *string)) string {
	at := "https://10.0.0.3:2380"
	for name, tt := range map[string]struct {
		others          []MemberStatus
		m3              MemberStatus
		at              string
		corrupt, spared bool
	}{
		"the others are a quorum":      {[]MemberStatus{listed("m1", Leader), listed("m2", Voter)}, listed("m3", Voter, "CORRUPT"), at, true, true},
		"it does not run":              {[]MemberStatus{listed("m1", Leader), listed("m2", Voter)}, down(listed("m3", Voter)), at, false, true},
		"another one is down":          {[]MemberStatus{listed("m1", Leader), down(listed("m2", Voter))}, listed("m3", Voter, "CORRUPT"), at, true, false},
		"another one is damaged, too":  {[]MemberStatus{listed("m1", Leader), listed("m2", Voter), listed("m4", Voter), listed("m5", Voter, "CORRUPT")}, listed("m3", Voter, "CORRUPT"), at, true, true},
		"and the rest are no quorum":   {[]MemberStatus{listed("m1", Leader), listed("m2", Voter, "CORRUPT")}, listed("m3", Voter, "CORRUPT"), at, true, false},
		"another one is made anew":     {[]MemberStatus{listed("m1", Leader), listed("m2", Voter), listed("m4", Learner)}, listed("m3", Voter, "CORRUPT"), at, true, false},
		"this is a copy of its disk":   {[]MemberStatus{listed("m1", Leader), listed("m2", Voter)}, listed("m3", Voter, "CORRUPT"), "https://10.0.0.9:2380", false, false},
		"the only member, and damaged": {nil, listed("m3", Leader, "CORRUPT"), at, true, false},
	} {
		all := append(tt.others, tt.m3)
		mistake(all, &tt.at)
		if corrupt, spared := MayRebuild(all, "a3", tt.at); corrupt != tt.corrupt || spared != tt.spared {
			return fmt.Sprintf("%s: corrupt %v, spared %v; want %v, %v", name, corrupt, spared, tt.corrupt, tt.spared)
		}
	}
	return ""
}

// While the original is off, a copy of its disk runs with the same name at another address. The
// original stays a member.
func TestACopyTakesNobodyOut(t *testing.T) {
	t.Parallel()
	ms := calmMasters(t, 3)
	membertest.StartAll(ms)
	membertest.StopEach(ms[2])
	twin := membertest.NewMaster(t, "m3")
	must.Do(t, os.CopyFS(twin.Cfg.StateDir, os.DirFS(ms[2].Cfg.StateDir)))
	admin := adminOf(ms[:2])
	var refused *RefusedError
	if _, err := admin.Rejoin(membertest.Within(t), twin.Cfg); !errors.As(err, &refused) || !strings.Contains(refused.Safe, "copy of its disk") {
		t.Errorf("the copy: %v, want a refusal", err)
	}
	membertest.StartEach(ms[2])
}

// A damaged database makes etcd exit at its start without a trace. The next start finds out
// why, and the member is rebuilt with the others' data.
func TestADamagedMemberIsMadeAnew(t *testing.T) {
	t.Parallel()
	ms := calmMasters(t, 3)
	membertest.StartAll(ms)
	for i := range 50 { // more pages than remain undamaged below
		membertest.MustPut(t, ms[0], fmt.Sprint("kept", i), strings.Repeat("x", 8<<10))
	}
	m := ms[2]
	membertest.StopEach(m)
	db := datadir.ToBackendFileName(m.Cfg.DataDir)
	data := must.Get(os.ReadFile(db))(t)
	for i := 4 * os.Getpagesize(); i < len(data); i++ { // after the first pages, which are always checked
		data[i] = 0xff
	}
	must.Do(t, os.WriteFile(db, data, 0o600))
	if _, err := etcdrestore.StartReplay(membertest.Within(t), m.Cfg, filepath.Join(t.TempDir(), "copy")); err == nil || etcddata.Fault(m.Cfg.StateDir) == "" {
		t.Fatalf("a recovery from these data: %v, and no fault is recorded", err)
	}
	must.Do(t, etcddata.RemoveNote(m.Cfg.StateDir, layout.EtcdFaultName))
	must.Do(t, etcddata.WriteNote(m.Cfg.StateDir, layout.EtcdStartingName, "as etcd leaves it that ended there"))
	m.Start()
	if err := m.Wait(); exitcode.Of(err) != exitcode.Failed || !strings.Contains(err.Error(), "cannot be read") {
		t.Errorf("its start: %v", err)
	}
	if etcddata.Fault(m.Cfg.StateDir) == "" {
		t.Fatal("nothing tells the agent what is wrong")
	}
	if state, _ := etcddata.InspectData(m.Cfg.StateDir, m.Cfg.DataDir); state != etcddata.DataDamaged {
		t.Errorf("its data is %s", state)
	}
	r := must.Get(adminOf(ms[:2]).Rejoin(membertest.Within(t), m.Cfg))(t)
	if _, err := os.Stat(filepath.Join(r.Aside, etcddata.MemberDir)); err != nil {
		t.Errorf("the damaged data is not kept: %v", err)
	}
	if why := etcddata.Fault(m.Cfg.StateDir); why != "" {
		t.Errorf("the new member is said to be damaged: %s", why)
	}
	m.Start()
	m.WaitSaid("STATUS=learner")
}

// With the alarm CORRUPT etcd refuses every request. The damaged member is removed first, and
// the others serve again.
func TestTheAlarmGoesWithTheDamagedMember(t *testing.T) {
	t.Parallel()
	ms := calmMasters(t, 3)
	membertest.StartAll(ms)
	membertest.MustPut(t, ms[0], "kept", "1")
	id := ms[2].Server().MemberID()
	etcdtest.Raise(t, ms[0].Client(), etcdserverpb.AlarmType_CORRUPT, uint64(id))
	if _, err := ms[0].Client().Put(membertest.Within(t), "kept", "2"); err == nil {
		t.Fatal("a cluster with the alarm CORRUPT takes a write")
	}
	admin := adminOf(ms[:2])
	members := must.Get(admin.Members(membertest.Within(t)))(t)
	if corrupt, spared := MayRebuild(members, membertest.MemberID(t, ms[2]), ms[2].Cfg.PeerURL); !corrupt || !spared {
		t.Errorf("corrupt %v, spared %v: %+v", corrupt, spared, members)
	}
	membertest.StopEach(ms[2])
	must.Get(admin.Rejoin(membertest.Within(t), ms[2].Cfg))(t)
	membertest.MustPut(t, ms[0], "kept", "3")
	ms[2].Start()
	ms[2].WaitSaid("STATUS=learner")
}
