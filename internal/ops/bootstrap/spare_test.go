package bootstrap

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/api"
	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcdadmin"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/ops/steps"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/units"
	"github.com/hactl/hactl/internal/units/systemd"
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

// starting is a fake systemd that reports each start.
type starting struct {
	units.Host
	told func(unit string)
}

func (starting) Enable(context.Context, ...string) error { return nil }
func (starting) State(context.Context, string) (units.State, error) {
	return units.State{Active: units.Inactive}, nil
}
func (s starting) Start(_ context.Context, unit string) error { s.told(unit); return nil }

// The agent now uses the rendezvous's port. If the command is interrupted and runs again, it must
// not need it.
func TestASpareIsKnownBeforeItsAgentStarts(t *testing.T) {
	l := layout.Layout{Root: t.TempDir()}
	known := false
	r := newRun(Config{
		Layout: l, Host: starting{told: func(string) { known = ReadSpare(l) != nil }},
		Report: func(context.Context, *config.Cluster) (*status.Report, error) { return nil, errCut },
	})
	j, _ := open(t, l, CommandBootstrap)
	defer j.close()
	r.journal = j
	if _, err := r.standBy(t.Context()); err != nil || !known {
		t.Errorf("known: %v, %v", known, err)
	}
}

// The same command runs on three masters and a spare. The spare only runs its agent. It replaces
// a master that is lost, even if it is interrupted at any point.
func TestSpareReplacesALostMaster(t *testing.T) {
	t.Parallel()
	ms := newMachines(t, 4)
	c, m4 := ms[0].Cluster, ms[3]
	c.Masters[3].Spare = true
	text, err := config.Marshal(c)
	if err != nil {
		t.Fatal(err)
	}
	secrets, err := master.EnsureSecrets(layout.Layout{Root: t.TempDir()}, c)
	if err != nil {
		t.Fatal(err)
	}
	token := pki.NewToken(time.Now().Add(time.Hour)) + "\n"
	for _, m := range ms {
		err := errors.Join(os.WriteFile(m.Layout.ConfigFile(), text, 0o644), master.WriteSecrets(m.Layout, c, secrets),
			atomicfile.MkdirWrite(m.Layout.TokenFile(), []byte(token), 0o600, 0o700))
		if err != nil {
			t.Fatal(err)
		}
	}
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	var wg sync.WaitGroup
	for _, m := range ms {
		wg.Go(func() {
			until := StepVote + ":" + steps.Done
			if m == m4 {
				until = ""
			}
			r, err := m.run(ctx, Config{}, until)
			if err != nil || m == m4 && !r.Spare {
				t.Errorf("%s: %+v, %v", m.Name, r, err)
				cancel()
			}
		})
	}
	wg.Wait()
	if t.Failed() {
		return
	}
	agent := systemd.FileName(master.Agent)
	if got := m4.Running(); !slices.Equal(got, []string{agent}) || !strings.Contains(string(m4.Files[Target]), "Wants="+agent+"\n") {
		t.Errorf("on the spare runs %v, and its boot starts\n%s", got, m4.Files[Target])
	}

	// Again, with an expired token: nothing changes.
	if err := os.Remove(m4.Layout.TokenFile()); err != nil {
		t.Fatal(err)
	}
	if r, err := m4.run(ctx, Config{JoinOnly: true}, ""); err != nil || !r.Spare {
		t.Fatalf("once more: %+v, %v", r, err)
	}
	inPlace := Config{JoinOnly: true, InPlaceOf: m2}
	if _, err := m4.run(ctx, inPlace, ""); exitcode.Of(err) != exitcode.Refused || !strings.Contains(err.Error(), "not lost") {
		t.Fatalf("in the place of one that answers: %v", err)
	}
	if err := ms[1].Stop(ctx, systemd.FileName(master.Etcd)); err != nil {
		t.Fatal(err)
	}
	missed := api.Missing{For: map[string]status.Seconds{m2: 3000}}
	inPlace.LostFor = time.Hour
	inPlace.Witnesses = func(context.Context, *config.Cluster) api.Witnesses { return api.Witnesses{m1: missed, m3: missed} }
	if _, err := m4.run(ctx, inPlace, ""); exitcode.Of(err) != exitcode.Refused || !strings.Contains(err.Error(), "m2 was last seen 50m0s ago") {
		t.Fatalf("in the place of one that was there a moment ago: %v", err)
	}
	missed.For[m2] = 3600
	for _, until := range []string{StepIntent + ":" + steps.Begun, StepIntent + ":" + steps.Done, StepVote + ":" + steps.Done} {
		if _, err := m4.run(ctx, inPlace, until); err != nil {
			t.Fatalf("until %s: %v", until, err)
		}
	}
	if !strings.Contains(string(m4.Files[Target]), "hactl-etcd.service") || ReadSpare(m4.Layout) != nil {
		t.Errorf("the spare is a master now, and its boot starts\n%s", m4.Files[Target])
	}
	r := newRun(Config{Layout: m4.Layout})
	r.cluster = c
	admin, err := r.admin()
	if err != nil {
		t.Fatal(err)
	}
	members, err := admin.Members(ctx)
	if err != nil {
		t.Fatal(err)
	}
	var voters []string
	for _, m := range members {
		if m.Healthy() && !m.Unlisted && m.Role != etcdadmin.Learner {
			voters = append(voters, m.Name)
		}
	}
	if slices.Sort(voters); !slices.Equal(voters, []string{m1, m3, "m4"}) {
		t.Errorf("the voters are %v: %+v", voters, members)
	}
	// The lost master comes back, and is told what to do.
	if _, err := ms[1].run(ctx, Config{}, ""); exitcode.Of(err) != exitcode.Refused {
		t.Errorf("the lost master comes back: %v", err)
	}
}
