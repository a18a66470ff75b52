package upkeep

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/etcdcluster/etcdadmin"
	"github.com/hactl/hactl/test/must"
)

const mib = 1 << 20

// member parses a member such as "m1 leader 1000/400": the MiB of its file, and those in use.
func member(t *testing.T, text string) etcdadmin.MemberStatus {
	t.Helper()
	f := strings.Fields(text)
	m := etcdadmin.MemberStatus{
		Name: f[0], IDText: f[0], Endpoint: f[0], Role: etcdadmin.Role(f[1]), Reachable: true, LeaderID: "m1", DBQuota: 2000 * mib,
	}
	must.Get(fmt.Sscanf(f[2], "%d/%d", &m.DBSize, &m.DBInUse))(t)
	m.DBSize, m.DBInUse = m.DBSize*mib, m.DBInUse*mib
	for _, word := range f[3:] {
		switch word {
		case "down":
			m.Reachable, m.LeaderID = false, ""
		case "spare":
			m.Reachable, m.LeaderID, m.Unlisted = false, "", true
		case "stranger": // of the cluster from before a recovery
			m.Unlisted = true
		case "lost": // cut off: it answers, but has no leader
			m.LeaderID = ""
		default:
			m.Alarms = append(m.Alarms, word)
		}
	}
	return m
}

// situations say what Next must return. By default the disk has room, and clients notice
// nothing.
var situations = []struct {
	name    string
	members string
	self    string
	change  func(*View)
	want    Kind
}{
	{"nothing to win", "m1 leader 1000/900, m2 voter 1000/900, m3 voter 1000/900", "m2", nil, Nothing},
	{"a follower is worth it", "m1 leader 1000/400, m2 voter 1000/400, m3 voter 1000/400", "m2", nil, Defragment},
	{"the leader comes last", "m1 leader 1000/400, m2 voter 1000/400, m3 voter 400/400", "m1", nil, Nothing},
	{"now it is the leader's turn", "m1 leader 1000/400, m2 voter 400/400, m3 voter 400/400", "m1", nil, Defragment},
	{"half of little", "m1 leader 100/10, m2 voter 100/10, m3 voter 100/10", "m2", nil, Nothing},
	{"little of much", "m1 leader 1000/800, m2 voter 1000/800, m3 voter 1000/800", "m2", nil, Nothing},
	{"switched off", "m1 leader 1000/400, m2 voter 1000/400, m3 voter 1000/400", "m2", func(v *View) { v.Share = 0 }, Nothing},
	{"beside a learner", "m1 leader 1000/400, m2 voter 1000/400, m3 learner 1000/400", "m2", nil, Nothing},
	{"beside a lost voter", "m1 leader 1000/400, m2 voter 1000/400, m3 voter 0/0 down", "m2", nil, Nothing},
	{"beside one that is cut off", "m1 leader 1000/400, m2 voter 1000/400, m3 voter 1000/400 lost", "m2", nil, Nothing},
	{"this one is cut off", "m1 leader 1000/400, m2 voter 1000/400 lost, m3 voter 1000/400", "m2", nil, Nothing},
	{"beside a damaged one", "m1 leader 1000/400, m2 voter 1000/400, m3 voter 1000/400 CORRUPT", "m2", nil, Nothing},
	{"no room for the copy", "m1 leader 1000/400, m2 voter 1000/400, m3 voter 1000/400", "m2", func(v *View) { v.Free = 300 * mib }, Nothing},
	{"alone, clients would wait", "m1 leader 1000/400", "m1", nil, Nothing},
	{"alone beside a spare", "m1 leader 1000/400, m2 voter 0/0 spare", "m1", nil, Nothing},
	{"alone, before it is full", "m1 leader 1700/400", "m1", nil, Defragment},
	{"an older member, whose clients would wait", "m1 leader 1000/400, m2 voter 1000/400, m3 voter 1000/400", "m2", func(v *View) { v.Quiet = false }, Nothing},
	{"no member of its own", "m1 leader 1000/400, m2 voter 1000/400, m3 voter 1000/400", "m4", nil, Nothing},

	{"full: history goes first", "m1 leader 2000/1900, m2 voter 2000/1900 NOSPACE, m3 voter 2000/1900", "m1", nil, Compact},
	{"full: others wait for that", "m1 leader 2000/1900, m2 voter 2000/1900 NOSPACE, m3 voter 2000/1900", "m2", nil, Nothing},
	{"full: followers give space back", "m1 leader 2000/400, m2 voter 2000/400 NOSPACE, m3 voter 2000/400", "m2", nil, Defragment},
	{"full: although that is switched off", "m1 leader 2000/400, m2 voter 2000/400 NOSPACE, m3 voter 2000/400", "m2", func(v *View) { v.Share = 0 }, Defragment},
	{"full: then the leader", "m1 leader 2000/400, m2 voter 400/400 NOSPACE, m3 voter 400/400", "m1", func(v *View) { v.Compacted = true }, Defragment},
	{"full: the leader waits", "m1 leader 2000/400, m2 voter 2000/400 NOSPACE, m3 voter 400/400", "m1", func(v *View) { v.Compacted = true }, Nothing},
	{"full: with a voter lost", "m1 leader 2000/400, m2 voter 2000/400 NOSPACE, m3 voter 0/0 down", "m2", nil, Defragment},
	{"full: beside another cluster", "m1 leader 2000/400 NOSPACE, m2 voter 2000/400 stranger", "m1", func(v *View) { v.Compacted = true }, Defragment},
	{"full: and damaged", "m1 leader 2000/400, m2 voter 2000/400 NOSPACE, m3 voter 2000/400 CORRUPT", "m2", nil, Nothing},
	{"full of data", "m1 leader 2000/1900, m2 voter 2000/1900 NOSPACE, m3 voter 2000/1900", "m1", func(v *View) { v.Compacted = true }, Nothing},
	{"space again", "m1 leader 400/400, m2 voter 400/400 NOSPACE, m3 voter 400/400", "m1", func(v *View) { v.Compacted = true }, Disarm},
	{"not yet everywhere", "m1 leader 400/400, m2 voter 2000/1900 NOSPACE, m3 voter 400/400", "m1", func(v *View) { v.Compacted = true }, Nothing},
	{"full for long: another agent than the leader's", "m1 leader 2000/1900, m2 voter 2000/1900 NOSPACE, m3 voter 400/400", "m3", late, Compact},
	{"full for long: a member whose agent is dead", "m1 leader 400/400, m2 voter 2000/400 NOSPACE, m3 voter 400/400", "m1", lately, Defragment},
	{"not for long", "m1 leader 400/400, m2 voter 2000/400 NOSPACE, m3 voter 400/400", "m1", func(v *View) { v.Compacted = true }, Nothing},
	{"full for long, and space again", "m1 leader 400/400, m2 voter 400/400 NOSPACE, m3 voter 400/400", "m3", lately, Disarm},
	{"the leader ends the alarm", "m1 leader 400/400, m2 voter 400/400 NOSPACE, m3 voter 400/400", "m2", nil, Nothing},
}

func late(v *View) { v.Late = true }

// lately is like late, after the history was dropped.
func lately(v *View) { v.Late, v.Compacted = true, true }

// faults returns the situations in which next is wrong.
func faults(t *testing.T, next func(View) Action) (out []string) {
	for _, s := range situations {
		v := View{Self: s.self, Share: 50, Free: 1 << 40, Quiet: true}
		for text := range strings.SplitSeq(s.members, ",") {
			v.Members = append(v.Members, member(t, text))
		}
		if s.change != nil {
			s.change(&v)
		}
		if got := next(v); got.Kind != s.want || got.Why == "" {
			out = append(out, fmt.Sprintf("%s: %+v, want %s", s.name, got, s.want))
		}
	}
	return out
}

func TestNext(t *testing.T) {
	for _, f := range faults(t, Next) {
		t.Error(f)
	}
	// seen returns Next with changed members.
	seen := func(change func(self bool, m *etcdadmin.MemberStatus)) func(View) Action {
		return func(v View) Action {
			v.Members = slices.Clone(v.Members)
			for i := range v.Members {
				change(v.Members[i].Endpoint == v.Self, &v.Members[i])
			}
			return Next(v)
		}
	}
	for name, mutant := range map[string]func(View) Action{
		"learners are voters": seen(func(_ bool, m *etcdadmin.MemberStatus) {
			if m.Role == etcdadmin.Learner {
				m.Role = etcdadmin.Voter
			}
		}),
		"who is down is well": seen(func(_ bool, m *etcdadmin.MemberStatus) { m.Reachable, m.LeaderID = true, "m1" }),
		"damage is no matter": seen(func(_ bool, m *etcdadmin.MemberStatus) {
			m.Alarms = slices.DeleteFunc(slices.Clone(m.Alarms), func(a string) bool { return a == "CORRUPT" })
		}),
		"alarms are not noticed": seen(func(_ bool, m *etcdadmin.MemberStatus) { m.Alarms = nil }),
		"the leader is one of many": seen(func(self bool, m *etcdadmin.MemberStatus) {
			if self && m.Role == etcdadmin.Leader {
				m.Role = etcdadmin.Voter
			}
		}),
		"the disk is endless":       func(v View) Action { v.Free = 1 << 50; return Next(v) },
		"clients may always wait":   func(v View) Action { v.Quiet = true; return Next(v) },
		"it cannot be switched off": func(v View) Action { v.Share = 50; return Next(v) },
		"nobody is ever late":       func(v View) Action { v.Late = false; return Next(v) },
		"all are always late":       func(v View) Action { v.Late = true; return Next(v) },
		"history is gone already":   func(v View) Action { v.Compacted = true; return Next(v) },
	} {
		if len(faults(t, mutant)) == 0 {
			t.Errorf("nothing tells the mutant %q from the rules", name)
		}
	}
}
