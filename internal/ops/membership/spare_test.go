package membership

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/etcdcluster/etcdadmin"
	"github.com/hactl/hactl/internal/ops/converge"
)

// withSpare returns three masters and a spare, m4.
func withSpare() *config.Cluster {
	c := config.Default()
	for _, name := range []string{m1, m2, m3, "m4"} {
		c.Masters = append(c.Masters, config.Master{Name: name, Address: "10.0.0." + name[1:], Spare: name == "m4"})
	}
	return c
}

func memberAt(name string) etcdadmin.MemberStatus {
	v := voter(name, "id-"+name)
	v.PeerURLs = []string{"https://10.0.0." + name[1:] + ":2380"}
	return v
}

func silent(m etcdadmin.MemberStatus) etcdadmin.MemberStatus {
	m.Reachable, m.LeaderID = false, ""
	return m
}

func TestWhichMastersAreMembers(t *testing.T) {
	type list = []etcdadmin.MemberStatus
	unstarted := memberAt("m4")
	unstarted.Name, unstarted.Role = "", etcdadmin.Learner
	all := list{memberAt(m1), memberAt(m2), memberAt(m3)}
	for _, c := range []struct {
		what string
		ms   list
		self string
		was  bool
		want bool
	}{
		{"a master while others are missing", all[:1], m2, false, true},
		{"the last master", all[:2], m3, false, true},
		{"a spare, and all are there", all, "m4", false, false},
		{"a spare while masters still join", all[:1], "m4", false, false},
		{"a spare whose place is kept", append(slices.Clone(all), unstarted), "m4", false, true},
		{"a master whom a spare has replaced", list{memberAt(m1), memberAt(m3), memberAt("m4")}, m2, false, false},
		{"a master that has lost its data", all, m2, true, true},
		{"one that had taken a place, after a restore", all[:2], "m4", true, true},
		{"the same, and there is none", all, "m4", true, false},
		{"a member that nobody wants does not count", list{memberAt(m1), memberAt(m2), memberAt("m9")}, m3, false, true},
	} {
		cluster := withSpare()
		self, _ := cluster.MasterByName(c.self)
		if got := hasSlot(c.ms, cluster, self, c.was); got != c.want {
			t.Errorf("%s: %v", c.what, got)
		}
	}
	alone := withSpare()
	alone.Masters = alone.Masters[:3]
	if !hasSlot(all, alone, config.Master{Name: "m9"}, false) {
		t.Error("without spares nobody counts places")
	}
}

// vacancies are member lists, and what m4 does to replace m2.
var vacancies = []struct {
	what   string
	ms     []etcdadmin.MemberStatus
	remove bool
	err    string
}{
	{"a lost one", []etcdadmin.MemberStatus{memberAt(m1), silent(memberAt(m2)), memberAt(m3)}, true, ""},
	{"one that is out already", []etcdadmin.MemberStatus{memberAt(m1), memberAt(m3)}, false, ""},
	{"one that answers", []etcdadmin.MemberStatus{memberAt(m1), memberAt(m2), memberAt(m3)}, false, "it is not lost"},
	{"one that is out, beside a member that nobody wants", []etcdadmin.MemberStatus{memberAt(m1), memberAt(m3), memberAt("m9")}, false, ""},
	{"another spare was quicker", []etcdadmin.MemberStatus{memberAt(m1), memberAt(m3), memberAt("m5")}, false, "no master is missing"},
	{"the others are no quorum", []etcdadmin.MemberStatus{memberAt(m1), silent(memberAt(m2)), silent(memberAt(m3))}, false, "a membership change needs"},
	{"another one joins", []etcdadmin.MemberStatus{memberAt(m1), silent(memberAt(m2)), memberAt(m3), learner(memberAt("m5"))}, true, "still a learner"},
	{"it is done", []etcdadmin.MemberStatus{memberAt(m1), memberAt(m3), memberAt("m4")}, false, ""},
}

func learner(m etcdadmin.MemberStatus) etcdadmin.MemberStatus {
	m.Role = etcdadmin.Learner
	return m
}

// vacancy contains everything that freeSlot uses.
type vacancy struct {
	ms      []etcdadmin.MemberStatus
	cluster *config.Cluster
}

// Each of vacateMutants breaks one rule by changing the members or the configuration.
var vacateMutants = map[string]func(*vacancy){
	"takes out a member that answers": func(v *vacancy) {
		for i, m := range v.ms {
			if m.Name == m2 {
				v.ms[i] = silent(m)
			}
		}
	},
	"lets there be more members than places": func(v *vacancy) {
		v.cluster.Masters = append(v.cluster.Masters, config.Master{Name: "m6", Address: "10.0.0.6"})
	},
	"takes one out for whom nobody could come": func(v *vacancy) {
		for i := range v.ms {
			v.ms[i].Role = etcdadmin.Voter
		}
	},
}

// vacateFault returns what is wrong with the answer for a vacancy, or an empty string.
func vacateFault(i int, mistake func(*vacancy)) string {
	c := vacancies[i]
	v := vacancy{slices.Clone(c.ms), withSpare()}
	v.cluster.Masters = append(v.cluster.Masters, config.Master{Name: "m5", Address: "10.0.0.5", Spare: true})
	self, _ := v.cluster.MasterByName("m4")
	mistake(&v)
	remove, err := freeSlot(v.ms, v.cluster, self, m2)
	if (remove != nil) != c.remove || (err != nil) != (c.err != "") || err != nil && !strings.Contains(err.Error(), c.err) {
		return fmt.Sprintf("%s: %v, %v", c.what, remove, err)
	}
	return ""
}

func TestSpareReplacesOnlyALostMaster(t *testing.T) {
	for i := range vacancies {
		if fault := vacateFault(i, func(*vacancy) {}); fault != "" {
			t.Error(fault)
		}
	}
	for what, mistake := range vacateMutants {
		caught := false
		for i := range vacancies {
			caught = caught || vacateFault(i, mistake) != ""
		}
		if !caught {
			t.Errorf("nobody notices a spare that %s", what)
		}
	}
}

func TestToReplaceAMasterIsARepair(t *testing.T) {
	for lost, want := range map[string]converge.Wanted{"": {}, m2: {KeepAddons: true, NodeOptional: true}} {
		if got := New(converge.Config{}, Request{InPlaceOf: lost}, converge.Wanted{}).Wanted; got != want {
			t.Errorf("in place of %q: %+v, want %+v", lost, got, want)
		}
	}
}
