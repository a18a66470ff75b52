package etcdadmin

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/hactl/hactl/internal/base/majority"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
)

// members parses a cluster with one word for each member: "m1*" is the leader, "m2" a voter,
// "m3?" a learner, "m4!" a member that is down, and "m5?…" a learner that has not caught up.
func members(text string) []MemberStatus {
	var ms []MemberStatus
	for word := range strings.FieldsSeq(text) {
		name := strings.TrimRight(word, "*?!…#")
		m := MemberStatus{
			Name: name, IDText: strings.TrimPrefix(name, "m"), Role: Voter, Reachable: true, LeaderID: "1",
			PeerURLs: []string{peerURL(name)}, Index: 5000, Applied: 5000,
		}
		for _, mark := range strings.TrimPrefix(word, name) {
			switch mark {
			case '*':
				m.Role = Leader
			case '?':
				m.Role = Learner
			case '!':
				m.Reachable, m.LeaderID, m.Index, m.Applied = false, "", 0, 0
			case '…':
				m.Applied = 10
			case '#':
				m.Alarms = []string{"CORRUPT"}
			}
		}
		ms = append(ms, m)
	}
	return ms
}

func peerURL(name string) string {
	return "https://10.0.0." + strings.TrimPrefix(name, "m") + ":2380"
}

func peersNamed(text string) []etcddata.Peer {
	var ps []etcddata.Peer
	for name := range strings.FieldsSeq(text) {
		ps = append(ps, etcddata.Peer{Name: name, URL: peerURL(name)})
	}
	return ps
}

// guarded are steps, and why each is refused; "": it is allowed.
var guarded = []struct{ members, step, refused string }{
	{"m1* m2 m3", "add m4", ""},
	{"m1* m2 m3", "remove m3", ""},
	{"m1* m2 m3", "remove m1", ""},
	{"m1* m2 m3!", "remove m3", ""},
	{"m1* m2 m3 m4 m5!", "add m6", ""},
	{"m1* m2", "add m3", ""},
	{"m1* m2", "remove m2", ""},
	{"m1* m2 m3?", "promote m3", ""},
	{"m1* m2 m3 m4?", "remove m4", ""},
	{"m1* m2 m3 m4?!", "remove m4", ""},
	{"m1* m2 m3 m4! m5!", "remove m5", ""},
	{"m1*", "add m2", ""},

	{"m1* m2 m3!", "add m4", "2 of 3 voters are healthy; etcd accepts a new member only if 3 are"},
	{"m1* m2 m3 m4! m5!", "add m6", "3 of 5 voters are healthy; etcd accepts a new member only if 4 are"},
	{"m1* m2 m3!", "remove m2", "then only 1 of 2 voters would be healthy; a quorum is 2"},
	{"m1* m2 m3!", "remove m1", "then only 1 of 2 voters"},
	{"m1* m2 m3 m4! m5!", "remove m3", "then only 2 of 4 voters"},
	{"m1*", "remove m1", "the last voter"},
	{"m1* m2?", "remove m1", "the last voter"},
	{"m1 m2! m3!", "remove m3", "1 of 3 voters are healthy; a membership change needs 2"},
	{"m1 m2! m3!", "add m4", "1 of 3 voters are healthy"},
	{"m1! m2! m3!", "remove m1", "0 of 3 voters are healthy"},
	{"m1* m2 m3", "add m3", "a member with this peer URL exists: 3"},
	{"m1* m2 m3?", "add m4", "m3 is still a learner"},
	{"m1* m2# m3", "add m4", "the data of m2 is damaged"},
	{"m1* m2 m3?…", "promote m3", "still fetching"},
	{"m1* m2 m3?!", "promote m3", "does not respond"},
	{"m1* m2 m3", "promote m3", "votes already"},
	{"m1* m2 m3", "promote m9", "no such member"},
	{"m1* m2 m3", "remove m9", "no such member"},
}

// guardFault returns how Guard's answer in a case differs from the expected one, or "". mistake
// may change the members first.
func guardFault(i int, mistake func(*MemberStatus)) string {
	c := guarded[i]
	what, name, _ := strings.Cut(c.step, " ")
	s := Step{Kind: map[string]StepKind{"add": AddLearner, "promote": Promote, "remove": Remove}[what], Peer: etcddata.Peer{Name: name, URL: peerURL(name)}}
	ms := members(c.members)
	for i := range ms {
		mistake(&ms[i])
	}
	err := Guard(ms, s)
	var r *RefusedError
	switch {
	case c.refused == "" && err != nil:
		return fmt.Sprintf("refused: %v", err)
	case c.refused != "" && (!errors.As(err, &r) || !errors.Is(err, ErrRefused) || !strings.Contains(err.Error(), c.refused) || r.Safe == ""):
		return fmt.Sprintf("got %v, %+v; want a refusal with %q, and what is safe", err, r, c.refused)
	}
	return ""
}

func TestGuard(t *testing.T) {
	for i, c := range guarded {
		if fault := guardFault(i, func(*MemberStatus) {}); fault != "" {
			t.Errorf("%s, %s: %s", c.members, c.step, fault)
		}
	}
	for what, mistake := range map[string]func(*MemberStatus){
		"a member that is down counts as healthy": func(m *MemberStatus) { m.Reachable, m.LeaderID = true, "1" },
		"damage does not matter":                  func(m *MemberStatus) { m.Alarms = nil },
		"all have what the leader has":            func(m *MemberStatus) { m.Applied = m.Index },
		"learners vote": func(m *MemberStatus) {
			if m.Role == Learner {
				m.Role = Voter
			}
		},
	} {
		noticed := false
		for i := range guarded {
			noticed = noticed || guardFault(i, mistake) != ""
		}
		if !noticed {
			t.Errorf("no case fails if %s", what)
		}
	}
}

// For any cluster and any step that Guard allows, there is a quorum before and after it, and
// never more than one learner.
func TestGuardKeepsTheQuorum(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var text []string
		learners := 0
		for i := range 7 {
			mark := rapid.SampledFrom([]string{"-", "", "", "", "!", "?", "?!", "?…"}).Draw(t, fmt.Sprintf("m%d", i+1))
			if mark == "-" || strings.HasPrefix(mark, "?") && learners > 0 {
				continue
			}
			if strings.HasPrefix(mark, "?") {
				learners++
			}
			text = append(text, fmt.Sprintf("m%d%s", i+1, mark))
		}
		name := fmt.Sprintf("m%d", rapid.IntRange(1, 8).Draw(t, "who"))
		s := Step{Kind: rapid.SampledFrom([]StepKind{AddLearner, Promote, Remove}).Draw(t, "step"), Peer: etcddata.Peer{Name: name, URL: peerURL(name)}}
		ms := members(strings.Join(text, " "))
		if Guard(ms, s) != nil {
			return
		}
		healthy, voters := Voters(ms)
		if healthy < majority.Of(voters) {
			t.Fatalf("%v is taken with %d of %d well", s, healthy, voters)
		}
		i := slices.IndexFunc(ms, s.isAbout)
		switch s.Kind {
		case AddLearner:
			if learners > 0 || voters > 1 && healthy < majority.Of(voters+1) {
				t.Fatalf("etcd would refuse %v with %d of %d well, and %d learners", s, healthy, voters, learners)
			}
		case Promote:
			ms[i].Role = Voter
		case Remove:
			ms = slices.Delete(ms, i, i+1)
		}
		if healthy, voters = Voters(ms); healthy < majority.Of(voters) || voters == 0 {
			t.Fatalf("after %v %d of %d are well", s, healthy, voters)
		}
	})
}

func TestMakeRoom(t *testing.T) {
	for _, tt := range []struct{ members, wanted, steps string }{
		{"m1* m2 m3", "m1 m2 m3", ""},
		{"m1* m2 m3!", "m1 m2 m4", "remove m3"},
		{"m1* m2 m3!", "m1 m2 m3 m4 m5", ""}, // m3 takes its own member slot again, whichever masters are still to come
		{"m1* m2 m3", "m1 m2 m4", ""},        // m3 is healthy, so it leaves only after m4 has joined
		{"m1* m2 m3?!", "m1 m2 m4", "remove m3"},
		{"m1* m2 m3! m4?", "m1 m2 m5", "remove m4, remove m3"},
		{"m1* m2 m3!", "m1 m3 m4", ""},
		{"m1* m2 m3 m4! m5!", "m1 m2 m3", "remove m4, remove m5"},
		{"m1 m2! m3!", "m1 m4 m5", "refused"},
	} {
		steps, err := RemovalsBeforeAdd(members(tt.members), peersNamed(tt.wanted))
		var got []string
		for _, s := range steps {
			got = append(got, fmt.Sprintf("%s %s", s.Kind, s.Peer.Name))
			if s.Why == "" {
				t.Errorf("step %v has no reason", s)
			}
		}
		if errors.Is(err, ErrRefused) {
			got = []string{"refused"}
		}
		if strings.Join(got, ", ") != tt.steps {
			t.Errorf("%s → %s: %v, %v; want %s", tt.members, tt.wanted, got, err, tt.steps)
		}
	}
}

// A master with a new address is still wanted.
func TestMakeRoomKnowsWhoMoved(t *testing.T) {
	wanted := append(peersNamed("m1 m2"), etcddata.Peer{Name: "m3", URL: "https://10.0.9.3:2380"})
	for _, ms := range []string{"m1* m2 m3", "m1* m2 m3!"} {
		if steps, err := RemovalsBeforeAdd(members(ms), wanted); err != nil || len(steps) > 0 {
			t.Errorf("%s: %v, %v; want nothing to do", ms, steps, err)
		}
	}
}

// If the list of members cannot be read, a member has an ID, but neither a name nor an address.
func TestUnidentifiedMembersAreNoStrangers(t *testing.T) {
	for _, cluster := range []string{"m1* m3?", "m1* m2 m3!"} {
		ms := members(cluster)
		for i := range ms {
			ms[i].Name, ms[i].PeerURLs = "", nil
		}
		if steps, err := RemovalsBeforeAdd(ms, peersNamed("m1 m2 m3")); err != nil || len(steps) > 0 {
			t.Errorf("%s: %v, %v; want nothing to do", cluster, steps, err)
		}
		if _, err := Find(ms, "m3"); err == nil || errors.Is(err, ErrNoMember) {
			t.Errorf("%s: Find returns %v, although m3 may be a member", cluster, err)
		}
	}
}

func TestMakeRoomForWhom(t *testing.T) {
	for wanted, want := range map[string]string{"": "no masters given", "m1 m1": "two members at"} {
		if steps, err := RemovalsBeforeAdd(members("m1* m2"), peersNamed(wanted)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, %v; want %q", wanted, steps, err, want)
		}
	}
}

func TestFind(t *testing.T) {
	ms := members("m1* m2 m3?")
	ms = append(ms, MemberStatus{IDText: "ab", PeerURLs: []string{"https://10.0.0.9:2380"}, Role: Learner}, MemberStatus{Endpoint: "x"})
	for _, ref := range []string{"m2", "2", "0x2", "https://10.0.0.2:2380"} {
		if m, err := Find(ms, ref); err != nil || m.Name != "m2" {
			t.Errorf("%s: got %+v, %v; want m2", ref, m, err)
		}
	}
	if m, err := Find(ms, "ab"); err != nil || m.Role != Learner {
		t.Errorf("a member without a name: %+v, %v", m, err)
	}
	for _, ref := range []string{"m9", ""} {
		if _, err := Find(ms, ref); !errors.Is(err, ErrNoMember) {
			t.Errorf("%q: got %v, want ErrNoMember", ref, err)
		}
	}
	ms[2].Name = "m2"
	if _, err := Find(ms, "m2"); err == nil || !strings.Contains(err.Error(), "several") {
		t.Errorf("an ambiguous name: %v", err)
	}
}

func TestARefusalSaysWhatCallersBranchOn(t *testing.T) {
	for _, c := range []struct {
		members, who  string
		kind          StepKind
		waits, isLast bool
	}{
		{"m1 m2?…", "m2", Promote, true, false},
		{"m1 m2?!", "m2", Promote, true, false},
		{"m1 m2", "m2", Promote, false, false},
		{"m1 m2?", "m1", Remove, false, true},
		{"m1 m2 m3!", "m1", Remove, false, false},
	} {
		s := Step{Kind: c.kind, Peer: etcddata.Peer{Name: c.who, URL: peerURL(c.who)}}
		err := Guard(members(c.members), s)
		if refused, ok := errors.AsType[*RefusedError](err); !ok || refused.LastVoter != c.isLast || isTransient(err, s, time.Time{}) != c.waits {
			t.Errorf("%+v: %#v", c, err)
		}
	}
}
