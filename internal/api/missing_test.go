package api

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/etcdcluster/etcdadmin"
	"github.com/hactl/hactl/internal/status"
)

// nobody is the answer of a witness that misses no master.
func nobody() Missing { return Missing{For: map[string]status.Seconds{}} }

// lostFors are answers of the witnesses in a cluster with five voters, and for how long m2 counts
// as lost.
var lostFors = []struct {
	what   string
	change func(w Witnesses, ms []etcdadmin.MemberStatus)
	want   time.Duration
	err    string
}{
	{"all miss it", func(Witnesses, []etcdadmin.MemberStatus) {}, time.Hour, ""},
	{"one saw it a minute ago", func(w Witnesses, _ []etcdadmin.MemberStatus) { w["m3"].For["m2"] = 60 }, time.Minute, ""},
	{"one sees it", func(w Witnesses, _ []etcdadmin.MemberStatus) { delete(w["m5"].For, "m2") }, 0, ""},
	{"its agent answers this machine", func(w Witnesses, _ []etcdadmin.MemberStatus) { w["m2"] = nobody() }, 0, ""},
	{"an agent is down", func(w Witnesses, _ []etcdadmin.MemberStatus) { delete(w, "m3") }, 0, "the agent of m3 does not say"},
	{"one is cut off from this machine alone", func(w Witnesses, ms []etcdadmin.MemberStatus) {
		delete(w, "m3")
		ms[2].Reachable = false
	}, 0, "the agent of m3 does not say"},
	{"another one is lost, too", func(w Witnesses, ms []etcdadmin.MemberStatus) {
		delete(w, "m3")
		ms[2].Reachable = false
		for _, told := range w {
			told.For["m3"] = 60
		}
	}, time.Hour, ""},
	{"nobody answers", func(w Witnesses, ms []etcdadmin.MemberStatus) { clear(w) }, 0, "does not say"},
	{"another spare misses nobody", func(w Witnesses, _ []etcdadmin.MemberStatus) { w["m7"] = nobody() }, time.Hour, ""},
}

// Each of lostForMistakes breaks one rule by changing the others' answers.
var lostForMistakes = map[string]func(w Witnesses, ms []etcdadmin.MemberStatus) []etcdadmin.MemberStatus{
	"the word of one voter is enough": func(w Witnesses, ms []etcdadmin.MemberStatus) []etcdadmin.MemberStatus {
		for _, told := range w {
			told.For["m2"] = 3600
		}
		return ms
	},
	"who says nothing misses everybody": func(w Witnesses, ms []etcdadmin.MemberStatus) []etcdadmin.MemberStatus {
		return slices.DeleteFunc(ms, func(m etcdadmin.MemberStatus) bool { _, answers := w[m.Name]; return !answers })
	},
	"who is said to be lost may answer": func(w Witnesses, ms []etcdadmin.MemberStatus) []etcdadmin.MemberStatus {
		delete(w, "m2")
		return ms
	},
}

func lostForFault(i int, mistake func(w Witnesses, ms []etcdadmin.MemberStatus) []etcdadmin.MemberStatus) string {
	c := lostFors[i]
	w, ms := Witnesses{}, []etcdadmin.MemberStatus(nil)
	for _, name := range []string{"m1", "m2", "m3", "m4", "m5"} {
		ms = append(ms, etcdadmin.MemberStatus{Name: name, IDText: "id-" + name, Role: etcdadmin.Voter, Reachable: name != "m2", LeaderID: "id-m1"})
		if name != "m2" {
			w[name] = Missing{For: map[string]status.Seconds{"m2": 3600}}
		}
	}
	c.change(w, ms)
	if mistake != nil {
		ms = mistake(w, ms)
	}
	got, err := w.LostFor("m2", ms)
	if got != c.want || (err != nil) != (c.err != "") || err != nil && !strings.Contains(err.Error(), c.err) {
		return c.what + ": " + got.String()
	}
	return ""
}

func TestHowLongNobodyHasSeenAMaster(t *testing.T) {
	for i := range lostFors {
		if fault := lostForFault(i, nil); fault != "" {
			t.Errorf("%s; want %v, %q", fault, lostFors[i].want, lostFors[i].err)
		}
	}
	for what, mistake := range lostForMistakes {
		caught := false
		for i := range lostFors {
			caught = caught || lostForFault(i, mistake) != ""
		}
		if !caught {
			t.Errorf("nobody notices when %s", what)
		}
	}
}
